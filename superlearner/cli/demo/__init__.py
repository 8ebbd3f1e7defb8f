"""``superlearner demo``: recoveries on a real cluster, verified and timed step by step."""
