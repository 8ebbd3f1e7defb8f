"""The version of the protocol between clients, schedulers and workers."""

#: Releases are compatible if this is equal. Increase it when a message changes, or a class that is pickled in one.
#: Releases before 0.2.0 have none.
PROTOCOL_VERSION = 16
