"""The parts of `Run`: where its records are, what they lack, and the tables made from them."""
