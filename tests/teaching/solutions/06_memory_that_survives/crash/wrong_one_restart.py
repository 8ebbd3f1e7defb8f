# The first crash restarts from init.
def open_hall(start):
    return start(supervisor([child(Hall, id="Hall", name="Hall")], max_restarts=1), checkpoint=sl.Checkpoint(durability="reply"))
