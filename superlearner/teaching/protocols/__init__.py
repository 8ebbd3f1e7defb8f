"""The protocols of lessons 15 and 16: for each exercise a `superlearner.testing.Network`, with its requirements.

Learners design their own messages and states, so the requirements read only a stated request, such as ``"status"``, and
the clients' history. `runner` turns a network into an exercise; the directed runs are in each lesson's folder.
"""
