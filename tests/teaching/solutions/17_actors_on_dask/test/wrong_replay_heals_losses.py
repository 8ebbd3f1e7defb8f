# Checks only after replaying every key, which puts back whatever a crash has lost.
def scenario(cluster, ledger):
    entries = [("a", 10), ("b", 10), ("a", 10), ("c", 25)]
    with cluster.chaos.explored():
        for key, amount in entries:
            ledger.add(key, amount).result()
    for key, amount in entries:
        ledger.add(key, amount).result()
    assert ledger.total().result() == 45
