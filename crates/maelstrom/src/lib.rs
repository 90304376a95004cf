//! Runs and judges programs that speak Maelstrom's node protocol.
