"""Checkers for recorded histories: linearizability, safety verdicts, and shrinking of failing inputs."""
