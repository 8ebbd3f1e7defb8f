"""The test of steps: actors and entities hand numbered jobs to Dask, while their processes and the workers are killed.

Some jobs lead to a second step, and some fail in the task or in ``then`` until an operator retries them. In the end,
each job must be in its owner's books exactly once, with the right result, and nothing may have been reported as lost.
"""
