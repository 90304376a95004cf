"""The parts of `Scenario`: they check its arguments, and turn them into the engine's input."""
