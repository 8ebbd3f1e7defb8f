# Sends each round of adds concurrently, and raises instead of asserting.
def scenario(cluster, ledger):
    def send(keys, expected):
        for call in [ledger.add(key, 10) for key in keys]:
            call.result()
        if (total := ledger.total().result()) != expected:
            raise AssertionError(f"{total} instead of {expected}")

    send("abc", 30)
    with cluster.chaos.explored():
        send("dea", 50)
    send("abcdeedcba", 50)
