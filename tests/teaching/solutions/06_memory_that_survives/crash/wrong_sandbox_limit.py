# Puts max_restarts on the sandbox instead of the supervisor.
def open_hall(start):
    return start(supervisor([child(Hall, id="Hall", name="Hall")]), max_restarts=0, checkpoint=sl.Checkpoint(durability="reply"))
