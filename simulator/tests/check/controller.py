"""A controller for the tests of `simulator check`. It polls, keeps no cache, and has the bug that `--bug` names."""

import argparse
import http.client
import json
import os
import secrets
import socket
import ssl
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import dials

type Object = dict[str, Any]

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
WEBSITES = "/apis/example.com/v1/namespaces/default/websites"
CORE = "/api/v1/namespaces/default"
POLL_SECONDS = 3
PASSWORD = secrets.token_hex()
# The bugs that mark the ConfigMap as done before they write it.
DONE_TOO_EARLY = ("done-too-early", "random-name", "random-at-first", "random-word")
# The values that a race may leave in the status.
OUTCOMES: dict[str, Object] = {
    "ready": {"site": {"ready": True, "degraded": False}},
    "unready": {"site": {"ready": False, "degraded": True}},
    "east": {"zone": "east"},
    "west": {"zone": "west"},
    "a-leads": {"members": {"a": {"leader": True}, "b": {"leader": False}}},
    "b-leads": {"members": {"a": {"leader": False}, "b": {"leader": True}}},
    "one-node": {"nodes": {"node-1": 2}},
    "two-nodes": {"nodes": {"node-1": 1, "node-2": 1}},
    "random-ids": {"members": [{"id": secrets.token_hex(), "leader": it == 0} for it in range(3)]},
}
# The bugs that run a command for each user, and mark all as done after the first.
USERS: dict[str, list[Callable[[], str]]] = {
    "two-users": [lambda: "alice", lambda: "bob"],
    "one-user": [lambda: "alice"],
    "random-users": [secrets.token_hex, secrets.token_hex],
}


class ApiError(Exception):
    pass


class Api:
    def __init__(self) -> None:
        context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
        self.connection = http.client.HTTPSConnection("kubernetes.default.svc", context=context)
        self.errors: list[float] = []
        self.headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"}

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """Returns the reply, or an empty object for 404."""
        kind = "merge-patch+json" if method == "PATCH" else "json"
        headers = self.headers | {"Content-Type": f"application/{kind}"}
        self.connection.request(method, path, json.dumps(body) if body else None, headers)
        reply = self.connection.getresponse()
        text = reply.read()
        if reply.status >= 400 and reply.status != 404:
            raise ApiError(f"{method} {path}: {reply.status}")
        return {} if reply.status == 404 else json.loads(text)

    def run_command(self, pod: str, command: str) -> None:
        upgrade = {
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
            "Sec-WebSocket-Protocol": "v4.channel.k8s.io",
        }
        self.connection.request("GET", f"{CORE}/pods/{pod}/exec?command={command}", headers=self.headers | upgrade)
        reply = self.connection.getresponse()
        if reply.status != 101 or b'"Success"' not in reply.fp.read(reply.fp.read(2)[1]):
            raise ApiError(f"exec in {pod}: {reply.status}")
        self.connection.close()


class Reconciler:
    def __init__(self, api: Api, site: Object, image: str, bug: str) -> None:
        self.api, self.site, self.image, self.bug = api, site, image, bug
        self.name, self.spec, self.status = site["metadata"]["name"], site["spec"], site.get("status", {})

    def run(self) -> None:
        if self.bug in ("random-name", "random-leftover"):
            self.keep_config_map_with_random_name()
        if self.bug in DONE_TOO_EARLY:
            if self.status.get("configured") != self.spec["title"]:
                self.set_status(configured=self.spec["title"])
                self.keep_config_map()
        elif self.bug != "misses-edit" or self.site["metadata"]["generation"] == 1:
            self.keep_config_map()
        if self.bug == "late-rollback" and self.api.errors and time.time() > self.api.errors[0] + 100:
            self.api.errors.clear()
            self.api.call("DELETE", f"{CORE}/secrets/{self.name}")
        own_pod = f"/api/v1/namespaces/system/pods/{socket.gethostname()}"
        if self.bug == "removes-label" and self.api.errors:
            self.api.call("PATCH", own_pod, {"metadata": {"labels": {"tier": None}}})
        if self.bug == "needs-database":
            dials.tcp(("database.test", 5432))
        if self.bug == "needs-sidecar":
            dials.tcp((self.api.call("GET", own_pod)["status"]["podIP"], 9000))
        if self.bug == "needs-agent":
            dials.unix("/run/agent.sock")
        self.keep_secret()
        self.reload(self.keep_pods())
        self.keep_status()

    def keep_status(self) -> None:
        if self.bug in OUTCOMES and not OUTCOMES[self.bug].keys() <= self.status.keys():
            self.set_status(**OUTCOMES[self.bug])
        if self.bug == "ages" and "old" not in self.status and age_of(self.site["metadata"]["creationTimestamp"]) > 99:
            self.set_status(old=True)
        if self.bug == "heartbeat" and age_of(self.status.get("synced", "2000-01-01T00:00:00Z")) > 12:
            self.set_status(synced=datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"))
        if self.bug == "never-settles":
            self.set_status(reconciles=self.status.get("reconciles", 0) + 1)
        while self.bug == "write-loop":
            self.set_status(seen=time.time())

    def set_status(self, **fields: object) -> None:
        self.api.call("PATCH", f"{WEBSITES}/{self.name}/status", {"status": fields})

    def metadata(self, **fields: object) -> Object:
        owner = {"apiVersion": "example.com/v1", "kind": "Website", "name": self.name}
        return fields | {"ownerReferences": [owner | {"uid": self.site["metadata"]["uid"]}]}

    def keep_config_map(self) -> None:
        data = {"title": self.spec["title"]}
        if self.bug == "random-word":
            data["title"] += f" {PASSWORD}"
        elif self.bug == "random-at-first" and self.site["metadata"]["generation"] == 1:
            data["title"] = PASSWORD
        live = self.api.call("GET", f"{CORE}/configmaps/{self.name}")
        if not live:
            metadata = {"name": self.name} if self.bug == "no-owner" else self.metadata(name=self.name)
            self.api.call("POST", f"{CORE}/configmaps", {"metadata": metadata, "data": data})
        elif live["data"] != data:
            self.api.call("PATCH", f"{CORE}/configmaps/{self.name}", {"data": data})

    def keep_config_map_with_random_name(self) -> None:
        if not self.api.call("GET", f"{CORE}/configmaps?labelSelector=random")["items"]:
            metadata = self.metadata(name=secrets.token_hex(4), labels={"random": "yes"})
            if self.bug == "random-leftover":
                del metadata["ownerReferences"]
            self.api.call("POST", f"{CORE}/configmaps", {"metadata": metadata, "data": {"title": PASSWORD}})

    def keep_secret(self) -> None:
        data = {"stringData": {"password": PASSWORD}}
        if not self.api.call("GET", f"{CORE}/secrets/{self.name}"):
            self.api.call("POST", f"{CORE}/secrets", {"metadata": self.metadata(name=self.name)} | data)
        elif self.bug == "rotates-password":
            data = {"stringData": {"password": PASSWORD + self.spec["title"]}}
            self.api.call("PATCH", f"{CORE}/secrets/{self.name}", data)
        elif self.bug == "new-password":
            self.api.call("PATCH", f"{CORE}/secrets/{self.name}", data)

    def keep_pods(self) -> list[Object]:
        uid = self.site["metadata"]["uid"]
        pods = self.api.call("GET", f"{CORE}/pods?labelSelector=site={uid}")["items"]
        pods = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
        count = self.status.get("pods", 0) if self.bug == "counts-in-status" else len(pods)
        wanted = self.spec["replicas"] + (self.bug == "extra-pod")
        if count < wanted:
            metadata = self.metadata(generateName=f"{self.name}-", labels={"site": uid})
            env = [{"name": "HOST", "value": self.name}, {"name": "URL", "value": "http://$(HOST)"}]
            if self.bug == "reorders-variables" and self.api.errors:
                env.reverse()
            spec = {"containers": [{"name": "web", "image": self.image, "env": env}]}
            self.api.call("POST", f"{CORE}/pods", {"metadata": metadata, "spec": spec})
            count += 1
        elif count > wanted and pods:
            self.api.call("DELETE", f"{CORE}/pods/{pods.pop()['metadata']['name']}")
            count -= 1
        if self.status.get("pods") != count:
            self.set_status(pods=count)
        return pods

    def reload(self, pods: list[Object]) -> None:
        title = self.spec["title"]
        running = [pod for pod in pods if pod["status"]["phase"] == "Running"]
        if running and self.bug == "resets" and self.api.errors:
            self.api.errors.clear()
            self.api.run_command(running[0]["metadata"]["name"], f"reset&command={PASSWORD}")
        if running and self.status.get("loaded") != title and self.bug in USERS:
            for user in USERS[self.bug]:
                self.api.run_command(running[0]["metadata"]["name"], f"grant&command={user()}&command={PASSWORD}")
                self.set_status(loaded=title)
        elif running and self.status.get("loaded") != title:
            command = f"load-{title}" + (f"&command={PASSWORD}" if self.bug == "random-command" else "")
            actions: list[Callable[[], None]] = [
                lambda: self.api.run_command(running[0]["metadata"]["name"], command),
                lambda: self.set_status(loaded=title),
            ]
            for action in reversed(actions) if self.bug in ("exec-after-status", "random-command") else actions:
                action()


def age_of(timestamp: str) -> float:
    return time.time() - datetime.fromisoformat(timestamp).timestamp()


def count_call(path: str) -> int:
    """Returns the number of calls in all trials so far, which stands in for the outcome of a race."""
    with Path(path).open("ab", buffering=0) as calls:
        calls.write(b".")
        return calls.tell()


def is_unlucky(bug: str) -> bool:
    """With the bug `rare:N:FILE`, it is true for every Nth call, from the first."""
    if not bug.startswith("rare:"):
        return False
    _, period, path = bug.split(":", 2)
    return count_call(path) % int(period) == 1


def pick_bug(bug: str) -> str:
    """With `race:N:FILE:USUAL:RARE`, every Nth process has the bug RARE, and the others have USUAL."""
    if not bug.startswith("race:"):
        return bug
    _, period, path, usual, rare = bug.split(":")
    return usual if count_call(path) % int(period) else rare


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--settings", type=Path, required=True)
    parser.add_argument("--bug", default="")
    options = parser.parse_args()
    options.bug = pick_bug(options.bug)
    api, image = Api(), (options.settings / "image").read_text()
    print(f"started in {os.environ['POD_NAMESPACE']}", flush=True)
    if options.bug == "dials":
        dials.try_everything()
    if options.bug == "uses-timerfd":
        os.timerfd_create(time.CLOCK_MONOTONIC)
    handled = (OSError,) if options.bug == "uncaught-error" else (OSError, ApiError)
    while True:
        try:
            if options.bug == "reads-nodes":
                api.call("GET", "/api/v1/nodes")
            for site in [] if options.bug == "idle" else api.call("GET", WEBSITES)["items"]:
                Reconciler(api, site, image, options.bug).run()
        except handled as error:
            print(error, flush=True)
            api.connection.close()
            api.errors.append(time.time())
            if options.bug == "stops-after-error" or is_unlucky(options.bug):
                time.sleep(86400)
        time.sleep(POLL_SECONDS)


main()
