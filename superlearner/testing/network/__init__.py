"""Simulates a protocol alone: a few GenServers with their messages, timers and disks, and no platform around them.

`spec` describes a protocol, and `member` runs one of its members. `world` holds a run, `steps` changes it, `violations`
checks it, and `run` adds the actions of a person who plays the network. `scheduler` draws random runs, `recorder`
records one for the debugger, and `deployment` runs the same classes on a real cluster.
"""
