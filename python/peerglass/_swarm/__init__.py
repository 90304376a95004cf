"""The parts of `Kademlia`, `Swarm` and `BitTorrent` that a subclass need not read."""
