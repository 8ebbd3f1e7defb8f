"""`submit`, and the steps of an actor; `superlearner.core.durability.steps` has the rules.

A step is a timer without a delay for the method ``then``, whose last argument is a `Task`. So it is saved, undone,
cancelled and converted as any timer is. It is not due until `PendingSteps` has the outcome of its task, and the result
then takes the task's place.
"""
