# The sandbox may not restart.
def open_hall(start):
    return start(child(Hall, id="Hall", name="Hall", recover=True), restart="temporary", checkpoint=sl.Checkpoint(durability="reply"))
