"""One picture of a whole cluster at one moment, and how an event changes it."""
