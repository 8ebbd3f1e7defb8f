"""`superlearner.testing.explore`: runs a scenario many times on a simulated cluster, with a fault at each step.

`search` decides what to run, `run` plays one plan, `boundaries` finds the steps, `injector` causes the faults, and
`report` presents the result. The rules for plans are in `superlearner.core.checking.fault_plans`.

`network_search` is the search for a `Network`, which needs no cluster.
"""
