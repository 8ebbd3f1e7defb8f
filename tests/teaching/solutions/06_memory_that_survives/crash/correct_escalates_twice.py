# Two nested supervisors that both give up at the first crash.
def open_hall(start):
    hall = child(Hall, id="Hall", name="Hall", restart="transient")
    inner = supervisor([hall], id="sales", max_restarts=0)
    return start(supervisor([inner], max_restarts=0), checkpoint=sl.Checkpoint(durability="reply"))
