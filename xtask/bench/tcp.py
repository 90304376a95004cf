"""The plain TCP peers of links.py.

tcp.py send HOST CONTROLLER [FILE]   sends FILE, or zeros without end, to the first client
tcp.py copy HOST FILE                receives into FILE
tcp.py count HOST                    receives, and answers each line of input with the byte count
"""

import shutil
import socket
import sys
import threading

PORT = 7000


def send(host: str, controller: str, path: str | None = None) -> None:
    server = socket.create_server((host, PORT))
    server.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, controller.encode())
    print("ready", flush=True)
    client, _ = server.accept()
    with client, open(path or "/dev/zero", "rb") as file:
        while data := file.read(1 << 20):
            client.sendall(data)


def copy(host: str, path: str) -> None:
    with socket.create_connection((host, PORT)) as peer, open(path, "wb") as file:
        shutil.copyfileobj(peer.makefile("rb"), file, 1 << 20)


def count(host: str) -> None:
    received = 0

    def receive() -> None:
        nonlocal received
        with socket.create_connection((host, PORT)) as peer:
            while data := peer.recv(1 << 20):
                received += len(data)

    threading.Thread(target=receive, daemon=True).start()
    for _ in sys.stdin:
        print(received, flush=True)


if __name__ == "__main__":
    {"send": send, "copy": copy, "count": count}[sys.argv[1]](*sys.argv[2:])
