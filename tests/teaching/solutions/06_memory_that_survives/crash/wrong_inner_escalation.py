# Escalates only to a root supervisor, which restarts the hall from init.
def open_hall(start):
    hall = child(Hall, id="Hall", name="Hall")
    strict = supervisor([hall], id="strict", max_restarts=0)
    return start(supervisor([strict]), checkpoint=sl.Checkpoint(durability="reply"))
