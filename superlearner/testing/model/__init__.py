"""The fast model of a cluster behind `superlearner.testing.simulate`, and its invariants."""
