# Keeps every note, and sorts them stably by epoch.
class Board(GenServer):
    def init(self):
        return []

    def handle_call(self, note, sender, notes):
        notes = sorted([*notes, note], key=lambda seen: seen["epoch"])
        return Reply(notes[-1]["text"], notes)
