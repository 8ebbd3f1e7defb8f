# Updates the state in place.
class Board(GenServer):
    def init(self):
        return {"text": "welcome", "epoch": 0}

    async def handle_call(self, note, sender, shown):
        if note["epoch"] >= shown["epoch"]:
            shown.update(note)
        return Reply(shown["text"], shown)
