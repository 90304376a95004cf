"""One libtorrent peer of swarm.py, with default settings over TCP: `torrent.py HOST TORRENT`.

Host 0 seeds the file `data` and writes TORRENT. Every other host waits for a line on its standard
input, dials the hosts before it, and downloads. All go on seeding until they are killed.
"""

import signal
import sys
import time
from pathlib import Path

import libtorrent as lt
from star import address

PORT = 6881
UNUSED = ["dht", "lsd", "upnp", "natpmp", "outgoing_utp", "incoming_utp"]


def main(host: int, torrent: Path) -> None:
    settings = {"listen_interfaces": f"{address(host)}:{PORT}", "dht_bootstrap_nodes": ""}
    session = lt.session(settings | {f"enable_{name}": False for name in UNUSED})
    if host == 0:
        write_torrent(torrent)
    else:
        print("ready", flush=True)
        input()
    info = lt.torrent_info(str(torrent))
    handle = session.add_torrent({"ti": info, "save_path": ".", "flags": 0})
    for other in range(host):
        handle.connect_peer((address(other), PORT))
    while not handle.status().is_seeding:
        time.sleep(0.05)
    print("complete", flush=True)
    signal.pause()


def write_torrent(path: Path) -> None:
    files = lt.file_storage()
    lt.add_files(files, "data")
    torrent = lt.create_torrent(files, 0, lt.create_torrent.v1_only)
    lt.set_piece_hashes(torrent, ".")
    path.write_bytes(lt.bencode(torrent.generate()))


if __name__ == "__main__":
    main(int(sys.argv[1]), Path(sys.argv[2]))
