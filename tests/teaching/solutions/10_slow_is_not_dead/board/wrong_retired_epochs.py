# Rejects only the epochs that it has replaced, so an older hall that it never heard from gets through.
class Board(GenServer):
    def init(self):
        return {"text": "welcome", "epoch": 0, "retired": []}

    def handle_call(self, note, sender, shown):
        if note["epoch"] in shown["retired"]:
            return Reply(shown["text"], shown)
        retired = shown["retired"]
        if note["epoch"] != shown["epoch"]:
            retired = [*retired, shown["epoch"]]
        return Reply(note["text"], {**note, "retired": retired})
