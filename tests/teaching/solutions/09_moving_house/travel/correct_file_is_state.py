# Counts the lines of the file; the state is only its name.
class TravellingHall(GenServer):
    def init(self, name):
        return name

    def handle_call(self, request, sender, name):
        with open(name, "a+") as paper:
            paper.seek(0)
            ticket = f"seat {len(paper.readlines()) + 1}"
            print(ticket, file=paper)
        return Reply(ticket, name)
