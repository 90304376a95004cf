"""The parts of `Swarm` and `BitTorrent` that a subclass need not read."""
