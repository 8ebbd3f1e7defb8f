# Serializable snapshot isolation: no committed transaction both misses a write, and has a write that is missed.
class Serializable(FirstWins):
    def begin(self, db, txn):
        super().begin(db, txn)
        txn["reads"] = set()
        txn["earlier"] = len(db.setdefault("committed", []))

    def read(self, db, txn, key):
        txn["reads"].add(key)
        return super().read(db, txn, key)

    def may_commit(self, db, txn):
        if not super().may_commit(db, txn):
            return False
        overlapping = db["committed"][txn["earlier"] :]
        missed = [one for one in overlapping if txn["reads"] & set(one["writes"])]
        if any(one["has_missed"] for one in missed):
            return False
        readers = [*overlapping, *db["open"].values()]
        if missed and any(one["reads"] & set(txn["writes"]) for one in readers):
            return False
        db["committed"].append(txn | {"has_missed": bool(missed)})
        return True
