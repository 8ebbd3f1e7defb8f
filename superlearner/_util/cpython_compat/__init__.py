"""The private names of CPython that superlearner uses. No other code may use one, and each has a test of its behaviour.

Those of asyncio are in `event_loops`, so that `stdlib` is quick to import. `features` lists those with a fallback.
"""
