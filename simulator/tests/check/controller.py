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
from pathlib import Path
from typing import Any

type Object = dict[str, Any]

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
WEBSITES = "/apis/example.com/v1/namespaces/default/websites"
CORE = "/api/v1/namespaces/default"
POLL_SECONDS = 3


class ApiError(Exception):
    pass


class Api:
    def __init__(self) -> None:
        context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
        self.connection = http.client.HTTPSConnection("kubernetes.default.svc", context=context)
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
        if self.bug == "random-name":
            self.keep_config_map_with_random_name()
        if self.bug in ("done-too-early", "random-name"):
            if self.status.get("configured") != self.spec["title"]:
                self.set_status(configured=self.spec["title"])
                self.keep_config_map()
        else:
            self.keep_config_map()
        self.keep_secret()
        self.reload(self.keep_pods())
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
        live = self.api.call("GET", f"{CORE}/configmaps/{self.name}")
        if not live:
            metadata = {"name": self.name} if self.bug == "no-owner" else self.metadata(name=self.name)
            self.api.call("POST", f"{CORE}/configmaps", {"metadata": metadata, "data": data})
        elif live["data"] != data:
            self.api.call("PATCH", f"{CORE}/configmaps/{self.name}", {"data": data})

    def keep_config_map_with_random_name(self) -> None:
        if not self.api.call("GET", f"{CORE}/configmaps?labelSelector=random")["items"]:
            metadata = self.metadata(name=secrets.token_hex(4), labels={"random": "yes"})
            self.api.call("POST", f"{CORE}/configmaps", {"metadata": metadata, "data": {"title": PASSWORD}})

    def keep_secret(self) -> None:
        data = {"stringData": {"password": PASSWORD}}
        if not self.api.call("GET", f"{CORE}/secrets/{self.name}"):
            self.api.call("POST", f"{CORE}/secrets", {"metadata": self.metadata(name=self.name)} | data)
        elif self.bug == "new-password":
            self.api.call("PATCH", f"{CORE}/secrets/{self.name}", data)

    def keep_pods(self) -> list[Object]:
        uid = self.site["metadata"]["uid"]
        pods = self.api.call("GET", f"{CORE}/pods?labelSelector=site={uid}")["items"]
        pods = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
        count = self.status.get("pods", 0) if self.bug == "counts-in-status" else len(pods)
        if count < self.spec["replicas"]:
            metadata = self.metadata(generateName=f"{self.name}-", labels={"site": uid})
            spec = {"containers": [{"name": "web", "image": self.image}]}
            self.api.call("POST", f"{CORE}/pods", {"metadata": metadata, "spec": spec})
            count += 1
        elif count > self.spec["replicas"] and pods:
            self.api.call("DELETE", f"{CORE}/pods/{pods.pop()['metadata']['name']}")
            count -= 1
        if self.status.get("pods") != count:
            self.set_status(pods=count)
        return pods

    def reload(self, pods: list[Object]) -> None:
        title = self.spec["title"]
        running = [pod for pod in pods if pod["status"]["phase"] == "Running"]
        if running and self.status.get("loaded") != title:
            actions: list[Callable[[], None]] = [
                lambda: self.api.run_command(running[0]["metadata"]["name"], f"load-{title}"),
                lambda: self.set_status(loaded=title),
            ]
            for action in reversed(actions) if self.bug == "exec-after-status" else actions:
                action()


PASSWORD = secrets.token_hex()


def dial_outside() -> None:
    for address in [("database.test", 5432), ("10.244.9.9", 6379), ("127.0.0.1", 9000)]:
        try:
            socket.create_connection(address).close()
        except OSError as error:
            print(error, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--settings", type=Path, required=True)
    parser.add_argument("--bug", default="")
    options = parser.parse_args()
    api, image = Api(), (options.settings / "image").read_text()
    print(f"started in {os.environ['POD_NAMESPACE']}", flush=True)
    if options.bug == "dials":
        dial_outside()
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
            if options.bug == "stops-after-error":
                time.sleep(86400)
        time.sleep(POLL_SECONDS)


main()
