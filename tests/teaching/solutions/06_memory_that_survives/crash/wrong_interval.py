# Recovers, but from a periodic checkpoint.
def open_hall(start):
    return start(child(Hall, id="Hall", name="Hall", recover=True), checkpoint=sl.Checkpoint(every=0.05))
