# The root absorbs the escalation.
def open_hall(start):
    return start(supervisor([supervisor([child(Hall, id="Hall", name="Hall")], id="inner", max_restarts=0)]), checkpoint=sl.Checkpoint(durability="reply"))
