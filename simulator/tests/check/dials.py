"""The connections that the test controller makes besides those to the API server."""

import os
import signal
import socket
from contextlib import suppress
from pathlib import Path


def tcp(address: tuple[str, int]) -> None:
    with suppress(OSError):
        socket.create_connection(address).close()


def unix(path: str) -> None:
    with suppress(OSError), socket.socket(socket.AF_UNIX) as client:
        client.connect(path)


def try_everything() -> None:
    for address in (("database.test", 5432), ("10.244.9.9", 6379), ("127.0.0.1", 9000), ("2001:db8::1", 443)):
        tcp(address)
    unix("/run/agent.sock")
    unix("\0agent")
    send_datagrams()
    use_own_unix_sockets()
    connect_during_signals()


def send_datagrams() -> None:
    for family, address in ((socket.AF_UNIX, "/run/agent.dgram"), (socket.AF_INET6, ("2001:db8::2", 123))):
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as client:
            client.sendto(b"?", address)
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as client:
        client.sendmsg([b"?"], [], 0, "/run/notify")
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("", 7946))
        # This reply comes too late, which is no failed connection.
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.sendto(b"?", ("127.0.0.1", 7946))
        server.sendto(*server.recvfrom(1))
        for address in (("10.244.9.9", 7946), ("127.0.0.1", 8125)):
            server.sendto(b"?", address)


def use_own_unix_sockets() -> None:
    """Tries each socket before it exists, as with a helper process. Only the last one fails in the end."""
    os.chdir("/tmp")
    folder = os.open(".", os.O_RDONLY)
    for path in ("a" * 100, "/tmp/absolute.sock", f"/proc/self/fd/{folder}/own.sock", "\0own", "closed.sock"):
        unix(path)
        with suppress(ValueError):
            Path(path).unlink(missing_ok=True)
        with socket.create_server(path, family=socket.AF_UNIX):
            unix(path)
    unix("closed.sock")


def connect_during_signals() -> None:
    """Raises an error if a signal has left a socket unconnected."""
    signal.signal(signal.SIGALRM, lambda *_: None)
    with socket.create_server(("127.0.0.1", 0)) as server:
        for microseconds in range(20, 400, 10):
            with socket.socket() as client:
                signal.setitimer(signal.ITIMER_REAL, microseconds / 1e6)
                client.connect(server.getsockname())
                client.send(b"?")
