"""configure.py CONFIG N: makes a Kubo node the DHT server N of `bed.sh`, and prints its peer id."""

import json
import sys
from pathlib import Path

path, number = Path(sys.argv[1]), sys.argv[2]
config = json.loads(path.read_text())
hosts = [f"/ip4/11.{number}.0.1", f"/ip6/2a00:{number}::1"]
config["Addresses"]["Swarm"] = [
    f"{host}/{transport}" for host in hosts for transport in ("tcp/4001", "udp/4001/quic-v1")
]
config["Internal"] = {"Libp2pForceReachability": "public"}
config["Routing"] = {"Type": "dhtserver", "DelegatedRouters": []}
# Nothing may name a public service.
config["Bootstrap"] = []
config["AutoConf"] = config["AutoTLS"] = {"Enabled": False}
config["DNS"]["Resolvers"] = {}
config["Ipns"]["DelegatedPublishers"] = []
path.write_text(json.dumps(config))
print(config["Identity"]["PeerID"])
