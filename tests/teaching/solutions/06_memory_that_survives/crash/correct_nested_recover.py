# A recovering transient child in a nested tree, with three replicas.
def open_hall(start):
    return start(supervisor([supervisor([child(Hall, id="Hall", name="Hall", recover=True, restart="transient")], id="inner")]), checkpoint=sl.Checkpoint(durability="reply", copies=3))
