"""Two requirements of stage four that fail in the step of the mistake, long before a kiosk would notice it."""

from typing import Any

from superlearner.teaching.protocols import content_of, text_of
from superlearner.testing import Contradiction

#: Failures show the learner's lines, not these.
__tracebackhide__ = True


def snapshot_never_changes(run: Any) -> None:
    """Require that a snapshot never changes once it is taken."""
    name = run.steps[-1].member if run.steps else ""
    node = run.states.get(name)
    if node is None:
        return
    snapshot = node.snapshot
    known, step, original, last_glance = run.memo.get(("snapshot", name), (None, 0, None, None))
    # Comparing the content is slow, so that waits until an entry is applied or the text differs.
    glance = node.commit, repr(snapshot)
    if snapshot is not known:
        run.memo["snapshot", name] = snapshot, len(run.steps), content_of(snapshot), glance
    elif glance == last_glance or content_of(snapshot) == original:
        run.memo["snapshot", name] = snapshot, step, original, glance
    else:
        raise Contradiction(
            f"{name}'s snapshot up to index {snapshot.index} has changed, at commit index {node.commit}. "
            f"It is now {text_of(snapshot)}.",
            step,
            look=[(name, snapshot.index), (name, node.commit)],
        )


def entries_keep_their_index(run: Any) -> None:
    """Require that no entry moves, and a committed index keeps its entry until a snapshot covers it."""
    name = run.steps[-1].member if run.steps else ""
    node = run.states.get(name)
    if node is None:
        return
    start = run.members[name].starts
    entries = dict(enumerate(node.log, node.snapshot.index + 1))
    step, before, commit, before_start = run.memo.get(("entries", name), (0, {}, 0, start))
    # A restart lowers the commit index, but those entries remain committed.
    run.memo["entries", name] = len(run.steps), entries, max(commit, node.commit), start
    indexes = {id(entry): index for index, entry in entries.items()}
    for index, entry in before.items():
        now = entries.get(index)
        if now is entry:
            continue
        # By identity: after a retry, equal entries rightly have different indexes.
        if moved := indexes.get(id(entry)):
            raise Contradiction(
                f"{name}'s entry {index}, {text_of(entry)}, has become entry {moved}: its snapshot now ends at "
                f"index {node.snapshot.index}, and its log does not continue from there.",
                step,
                look=[(name, moved)],
            )
        if node.snapshot.index < index <= commit and content_of([*(now or ())]) != content_of([*entry]):
            when = "Now" if start == before_start else "After its restart"
            raise Contradiction(
                f"{name} had committed {text_of(entry)} at index {index}. {when} it has "
                f"{text_of(now) if now else 'nothing'} there, and no snapshot covers that index.",
                step,
                look=[(name, index)],
            )
