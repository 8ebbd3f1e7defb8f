"""The former location of `superlearner.server.standalone`."""

from superlearner.server.standalone import Server, serve_path

__all__ = ["Server", "serve_path"]
