"""The former location of `superlearner.server.standalone`."""

from superlearner.server.standalone import Server

__all__ = ["Server"]
