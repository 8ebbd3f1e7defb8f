# Rejects only the epochs that it has seen and replaced.
class Board(GenServer):
    def init(self):
        return {"text": "welcome", "epoch": 0, "clock": 0}

    def handle_call(self, note, sender, shown):
        if note["epoch"] != shown["epoch"] and note["epoch"] in shown.get("seen", ()):
            return Reply(shown["text"], shown)
        return Reply(note["text"], {**note, "seen": (*shown.get("seen", ()), note["epoch"])})
