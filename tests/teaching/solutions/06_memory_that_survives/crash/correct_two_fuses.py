# Escalates through two supervisors that both give up at the first crash.
def open_hall(start):
    inner = supervisor([child(Hall, id="Hall", name="Hall")], id="halls", max_restarts=0)
    return start(supervisor([inner], max_restarts=0), checkpoint=sl.Checkpoint(durability="reply", copies=1))
