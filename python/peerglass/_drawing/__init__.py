"""Draws and saves topologies and charts."""
