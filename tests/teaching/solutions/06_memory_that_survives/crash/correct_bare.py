# A recovering child without an explicit supervisor.
def open_hall(start):
    return start(child(Hall, id="Hall", name="Hall", recover=True), checkpoint=sl.Checkpoint(durability="reply"))
