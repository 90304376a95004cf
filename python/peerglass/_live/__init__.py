"""The parts of `peerglass.live`: its controls, requests, picture, feed and server."""
