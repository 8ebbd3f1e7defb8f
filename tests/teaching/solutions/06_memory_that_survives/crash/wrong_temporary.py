# A temporary child never escalates.
def open_hall(start):
    return start(supervisor([child(Hall, id="Hall", name="Hall", restart="temporary")], max_restarts=0), checkpoint=sl.Checkpoint(durability="reply"))
