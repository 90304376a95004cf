"""The parts of a simulation in progress: its peers, and the live controls of `peerglass.live`."""
