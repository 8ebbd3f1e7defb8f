# Asserts only that nothing is lost.
def scenario(cluster, ledger):
    entries = [(f"key{i}", 1 + i % 3) for i in range(12)]
    for entry in entries[:9]:
        ledger.add(*entry).result()
    with cluster.chaos.explored():
        for entry in entries[9:]:
            ledger.add(*entry).result()
    assert ledger.total().result() >= 24
    for entry in entries:
        ledger.add(*entry).result()
    assert ledger.total().result() >= 24
