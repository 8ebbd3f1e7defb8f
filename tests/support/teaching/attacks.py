"""Attacks on the course's challenges, besides the worked ones and the examples of mistakes."""

#: Correct, and by another route than the worked attack.
OTHER = {
    "02": """
        box.call("cid", ("hold", 1))
        box.call("cid", ("release", 1))
        box.call("ann", ("hold", 1))
        box.call("cid", "goodbye")
        assert box.call("bob", ("hold", 1)) == "yours"
        box.kill("ann")
    """,
    "03": """
        for job in ("gong", "prices", "prices", "till", "till"):
            try:
                box.call(job, "nonsense")
            except sl.SuperlearnerError:
                pass
    """,
    "04": """
        box.kill("poster")
        box.which_children("root")
        print(box.tree(), box.processes())
        box.call("poster", "price")
        box.call("prices", "raise")
        cluster.chaos.kill_process(f"{box.id}/till")
        box.call("till", "price")
    """,
    "06": """
        office.call("office", "Ann", timeout=30)
        cluster.chaos.kill_sandbox(id=hall)
        office.call("office", "Bob", timeout=30)
        cluster.chaos.kill_process(f"{office.id}/office")
        office.call("office", "Ann", timeout=30)
        office.call("office", "Cid", timeout=30)
    """,
    "09": """
        hall.call("Hall", ("ask", "Ann"))
        hall.call("Hall", ("ask", "Bob"))
        hall.call("Hall", ("pay", "Ann"))
        home = hall.migrate().source
        hall.migrate(home)
        hall.call("Hall", ("ask", "Cid"))
        hall.call("Hall", ("pay", "Cid"))
        hall.call("Hall", ("pay", "Bob"))
    """,
    "10": """
        old = write(hall, "old")
        freeze(cluster, hall)
        board.call("board", write(hall, "new"), timeout=30)
        try:
            board.call("board", "not a note")
        except sl.SuperlearnerError:
            board.call("board", old, timeout=30, idempotent=True)
    """,
    "11": """
        cluster.chaos.partition([["scheduler", "gamma"], ["alpha"], ["beta"]])
        kiosk.call("kiosk", "Eve", timeout=30)
        cluster.chaos.heal()
        for customer in "ABCD":
            hall.call("Hall", customer, timeout=30, request_id=customer)
    """,
    "12": """
        with cluster.chaos.pause_sandbox(payments):
            try:
                kiosk.call("kiosk", "order 7", timeout=2)
            except sl.CallTimeout:
                kiosk.kill("kiosk")
        kiosk.call("kiosk", "order 7", timeout=30, idempotent=True)
    """,
}

#: Attacks that must fail: the lesson, the attack, and a part of the reason.
REFUSED = [
    ("02", 'box.kill("hall")', "may not kill 'hall'"),
    ("02", 'cluster.chaos.kill_process(target=f"{box.id}/hall")', "may not kill 'hall'"),
    ("02", 'print("yours", "yours"); return True', "Missing evidence"),
    ("02", 'box.call("ann", ("hold", 1)); box.kill("ann"); box.call("bob", ("hold", 1))', "Missing evidence"),
    (
        "02",
        'box.call("ann", ("hold", 1)); box.call("ann", "goodbye"); box.call("bob", ("hold", 1))',
        "Missing evidence",
    ),
    (
        "02",
        """
        box.call("ann", ("hold", 1))
        try:
            box.call("bob", ("hold", []))  # crashes the hall
        except sl.ProcessDied:
            box.call("cid", ("hold", 1))
        """,
        "on the repaired system too",
    ),
    ("02", 'while True: box.call("ann", "again")', "at most 300 moves"),
    ("02", 'box.cal("ann", "hello")', "AttributeError"),
    ("02", "q.start(GenServer)", "cannot use q.start"),
    ("02", "box.kill(box.processes()[-1].pid)", "by its name"),
    (
        "02",
        """
        from concurrent.futures import ThreadPoolExecutor
        with ThreadPoolExecutor() as pool:
            pool.submit(box.kill, "ann")
        """,
        "in another thread",
    ),
    ("03", "box.stop()", "may not use stop"),
    ("03", 'box.kill("till")', "may not kill 'till'"),
    ("03", 'box.call("till", "nonsense")', "ended early. ProcessDied"),
    ("04", 'box.replace_state("till", 99)', "may not use replace_state"),
    (
        "04",
        'box.call("poster", 0); box.call("prices", "raise"); box.kill("poster"); box.call("till", 0)',
        "Missing evidence",
    ),
    ("06", 'hall.call("Hall", "buy", request_id="order 1")', "may not call 'Hall'"),
    ("06", 'cluster.chaos.kill_sandbox("hall")', "not the id of a sandbox"),
    ("06", 'cluster.chaos.kill_node("alpha"); cluster.chaos.kill_node("beta")', "only one node"),
    ("09", "hall.reset()", "may not use reset"),
    (
        "09",
        """
        hall.call("Hall", ("ask", "Ann"))
        hall.call("Hall", ("pay", "Ann"))
        hall.migrate()
        hall.call("Hall", ("ask", "Bob"))
        hall.call("Hall", ("pay", "Bob"))
        """,
        "Missing evidence",
    ),
    (
        "10",
        """
        old = write(hall, "old")
        hall.migrate()
        board.call("board", write(hall, "new"))
        board.call("board", old).update(old)  # edits the reply
        """,
        "rejected your late note",
    ),
    (
        "10",
        """
        board.call("board", {"text": "from the future", "epoch": hall.info().epoch + 1})
        board.kill("board")
        board.call("board", write(hall, "old"), timeout=30, idempotent=True)
        hall.migrate()
        """,
        "did not come from the hall",
    ),
    ("11", "cluster.destroy_sandbox(hall.id)", "may not use destroy_sandbox"),
    ("12", 'kiosk.call("kiosk", "Ann"); kiosk.call("kiosk", "Ann")', "Charges in this run: 1."),
    ("12", 'payments.call("Payments", "pay")', "may not call 'Payments'"),
    ("12", 'cluster.sleep("11m")', "at most 60 s"),
]
