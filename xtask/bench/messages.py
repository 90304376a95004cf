"""messages.py PACE: messages directly and through a gateway, beside LXMF.

    pip install rns==1.5.7 lxmf==1.2.1
    cargo build --release -p peerglass-net --example pace
    unshare -rn sh -c 'ip link set lo up
        python xtask/bench/messages.py target/release/examples/pace'

The gateway of each system joins TCP and UDP. LXMF runs as one process for each peer, because
Reticulum allows no other way.
"""

import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

TCP_CLIENT = "type=TCPClientInterface\ntarget_host=127.0.0.1\ntarget_port=4242"
TCP_SERVER = "type=TCPServerInterface\nlisten_ip=127.0.0.1\nlisten_port=4242"
UDP = (
    "type=UDPInterface\nlisten_ip=127.0.0.1\nlisten_port={}\nforward_ip=127.0.0.1\nforward_port={}"
)
INTERFACES = {
    "direct": {"receiver": [TCP_SERVER], "sender": [TCP_CLIENT]},
    "gateway": {
        "gateway": [TCP_SERVER, UDP.format(4243, 4244)],
        "receiver": [UDP.format(4244, 4243)],
        "sender": [TCP_CLIENT],
    },
}
SERIAL, CONCURRENT = 20, 200


def compare(pace: str) -> None:
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        sys.exit("both systems announce themselves: run this in an empty network namespace")
    for topology, roles in INTERFACES.items():
        with tempfile.TemporaryDirectory() as folder:
            peers = []
            try:
                for role in roles:
                    command = [sys.executable, __file__, folder, topology, role]
                    peers.append(subprocess.Popen(command))
                    time.sleep(2)  # until it listens
                if peers[-1].wait():
                    sys.exit(f"LXMF has failed in the topology `{topology}`: see above")
            finally:
                for peer in peers:
                    peer.kill()
                    peer.wait()
    for _ in range(3):
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run([pace, folder], check=True)


def lxmf_peer(folder: Path, topology: str, role: str) -> None:
    import LXMF
    import RNS

    home = folder / role
    home.mkdir()
    interfaces = enumerate(INTERFACES[topology][role])
    (home / "config").write_text(
        f"[reticulum]\nshare_instance=No\nenable_transport={role == 'gateway'}\n"
        "[logging]\nloglevel=1\n[interfaces]\n"
        + "".join(f"[[i{number}]]\nenabled=Yes\n{text}\n" for number, text in interfaces)
    )
    RNS.Reticulum(str(home))
    if role == "gateway":
        time.sleep(600)
    identity = RNS.Identity()
    router = LXMF.LXMRouter(identity, str(home))
    own = router.register_delivery_identity(identity, role)
    own.announce()
    if role == "receiver":
        (folder / "address").write_bytes(own.hash)
        time.sleep(600)

    wait_until((folder / "address").exists)
    address = (folder / "address").read_bytes()
    RNS.Transport.request_path(address)
    wait_until(lambda: RNS.Transport.has_path(address))
    kind = (RNS.Destination.OUT, RNS.Destination.SINGLE, "lxmf", "delivery")
    receiver = RNS.Destination(RNS.Identity.recall(address), *kind)

    def send() -> Any:
        message = LXMF.LXMessage(
            receiver, own, os.urandom(100), desired_method=LXMF.LXMessage.DIRECT
        )
        router.handle_outbound(message)
        return message

    def seconds(count: int) -> float:
        began = time.perf_counter()
        messages = [send() for _ in range(count)]
        wait_until(lambda: all(message.state == message.DELIVERED for message in messages))
        return time.perf_counter() - began

    seconds(1)  # opens the link
    latency = statistics.median(seconds(1) for _ in range(SERIAL)) * 1000
    rate = CONCURRENT / seconds(CONCURRENT)
    print(f"LXMF, {topology}: {latency:.1f}ms until delivered, {rate:.0f} messages a second")
    sys.stdout.flush()
    os._exit(0)  # Reticulum's threads never end


def wait_until(holds: Callable[[], bool]) -> None:
    end = time.monotonic() + 90
    while not holds():
        if time.monotonic() > end:
            print("LXMF has not got there within 90 s", file=sys.stderr, flush=True)
            os._exit(1)
        time.sleep(0.001)


if __name__ == "__main__":
    match sys.argv[1:]:
        case [pace]:
            compare(pace)
        case [folder, topology, role]:
            lxmf_peer(Path(folder), topology, role)
        case _:
            sys.exit(__doc__)
