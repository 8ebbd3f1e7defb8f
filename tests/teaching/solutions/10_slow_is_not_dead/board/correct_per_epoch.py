# Keeps the last text of each epoch, and shows the highest.
class Board(GenServer):
    def init(self):
        return {0: "welcome"}

    def handle_call(self, note, sender, texts):
        texts = texts | {note["epoch"]: note["text"]}
        return Reply(texts[max(texts)], texts)
