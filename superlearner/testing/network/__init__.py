"""Simulates a protocol alone: a few GenServers with their messages, timers and disks, and no platform around them.

`spec` describes a protocol, `member` runs one of its members, `world` executes steps, and `run` adds the actions of a
person who plays the network. `scheduler` draws random runs, `recorder` records one for the debugger, and `deployment`
runs the same classes on a real cluster.
"""
