"""The live panel in a browser."""

#: Defines the worked Raft as the learner's own, except that a leader commits its entries without waiting.
HASTY_RAFT = """\
from superlearner.teaching.definition.exercise_script import standalone
exec(standalone(q.lesson, "backtrack"))
class Raft(Raft):
    def propose(self, node, command):
        super().propose(node, command)
        self.commit_up_to(node, self.last_index(node))
"""


class LivePage:
    def __init__(self, page, number=0):
        self.page = page
        self.panel = page.locator(".sl-live").nth(number)

    def button(self, label):
        return self.panel.get_by_role("button", name=label, exact=True)

    def press(self, label):
        self.button(label).click()

    def wait_for(self, text):
        self.panel.get_by_text(text).locator("visible=true").first.wait_for()

    def start(self):
        self.press("Start")
        self.button("Finish and judge").wait_for()
        self.panel.evaluate("panel => panel.scrollIntoView()")

    def leader(self, other_than="nobody"):
        labels = self.panel.locator(".row-label", has_text="leads", has_not_text=other_than)
        return labels.first.locator("b").inner_text()
