"""A reload is refused if stored objects lack a new attribute, or their `__setstate__` would convert them twice."""

import threading

import pytest

from superlearner.errors import ReloadFailed
from superlearner.pickling.objects.initialisers import initialised_names

IMPORTS = "import dataclasses, threading, time, uuid, weakref, superlearner as sl\n"
ACCOUNT = """
class Account:
    def __init__(self, key=None):
        self.balance = 100
        # init
    def pay(self, amount):
        self.balance -= amount
        # pay
        return self.balance
    # class
"""
RECORDING = ACCOUNT.replace("# init", "self.payments = ()").replace("# pay", "self.payments += (amount,)")
BANK = """
class Bank:
    def __init__(self): self.accounts = sl.DurableDict(ann=Account(), bob=Account())
    def pay(self, amount): return self.accounts["ann"].pay(amount)
"""


def declare(cluster, cell, source, place="actor", **options):
    """Return something that can `pay`, with this version of `Account`."""
    main = cell(IMPORTS + source + BANK)
    if place == "entity":
        return cluster.actors(main.Account, name="it", shards=1, if_exists="reload", **options)["ann"]
    return cluster.actor(
        main.Account if place == "actor" else main.Bank, name="it", if_exists="reload", **options
    )


def with_member(source, member):
    return source.replace("# class", member)


each_place = pytest.mark.parametrize("place", ["actor", "entity", "part"])


@each_place
@pytest.mark.parametrize(
    "remedy",
    ["payments = ()", "def __setstate__(self, saved): vars(self).update({'payments': ()} | saved)"],
    ids=["default", "hook"],
)
@pytest.mark.slow_after(3)
def test_a_new_attribute_is_refused_until_stored_objects_get_it(cluster, cell, place, remedy):
    account = declare(cluster, cell, ACCOUNT, place)
    account.pay(10).result()
    with pytest.raises(ReloadFailed, match=r"attribute payments.*Account.__setstate__.*default"):
        declare(cluster, cell, RECORDING, place)
    assert account.pay(10).result() == 80
    assert declare(cluster, cell, with_member(RECORDING, remedy), place).pay(30).result() == 50


def test_a_hook_that_forgets_the_attribute_is_refused(cluster, cell):
    declare(cluster, cell, ACCOUNT)
    forgetful = with_member(RECORDING, "def __setstate__(self, saved): vars(self).update(saved)")
    with pytest.raises(ReloadFailed, match="attribute payments"):
        declare(cluster, cell, forgetful)


@pytest.mark.slow
def test_a_missing_attribute_is_accepted_once(cluster, cell):
    unused = ACCOUNT.replace("# init", "self.note = ''")
    declare(cluster, cell, ACCOUNT)
    declare(cluster, cell, unused, accept_edits=["Account"])
    assert declare(cluster, cell, unused.replace("-=", "+=")).pay(1).result() == 101


@pytest.mark.slow
def test_accepting_a_new_argument_does_not_excuse_its_attribute(cluster, cell):
    declare(cluster, cell, ACCOUNT)
    main = cell(ACCOUNT.replace("# init", "self.key = key"))
    with pytest.raises(ReloadFailed, match="attribute key"):
        cluster.actor(main.Account, "ann", name="it", if_exists="reload", accept_edits=["key"])


SERVER = """
class Till(sl.GenServer):
    def init(self):
        # init
        return 100
    def handle_call(self, amount, sender, total):
        return sl.Reply(total - amount, total)
    # class
"""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("remedy", ["fee = 1", "def code_change(self, _, total): self.fee = 1; return total"])
def test_an_attribute_that_a_servers_init_now_sets_is_refused_too(cluster, cell, remedy):
    sandbox = cluster.create_sandbox("it", cell(IMPORTS + SERVER).Till)
    charging = SERVER.replace("# init", "self.fee = 1").replace("- amount", "- amount - self.fee")
    with pytest.raises(ReloadFailed, match=r"Till.init sets the attribute fee.*default.*code_change"):
        sandbox.reload(cell(charging).Till)
    assert sandbox.call("Till", 10) == 90
    sandbox.reload(cell(with_member(charging, remedy)).Till)
    assert sandbox.call("Till", 10) == 89


class Base:
    def __init__(self):
        self.of_base = 0


class Varied(Base):
    def __init__(this, flag):  # noqa: N805
        super().__init__()
        if not isinstance(flag, bool):
            raise TypeError
        this.first, this.second = flag, lambda: this
        if flag:
            this.either = this.sometimes = 1
        else:
            this.either = 2
        for this.in_loop in range(flag):
            this.also_in_loop = 0
        this.first.of_another_object = 0
        this.reset()
        this.callback = this.never_called
        this.connection = None
        if flag:
            return
        this.after_return = 0

    def reset(self):
        self.of_method = 0
        self.reset()

    def never_called(self):
        self.later = 0

    async def __actor_start__(self):
        self.connection = 1


def test_only_attributes_that_every_object_gets_from_its_constructor_count():
    assert initialised_names(Varied) == {"of_base", "first", "second", "either", "of_method", "callback"}


# -- A conversion that repeats


def with_hook(*lines):
    body = "".join(f"\n        {line}" for line in ("vars(self).update(saved)", *lines))
    return with_member(ACCOUNT, f"def __setstate__(self, saved):{body}")


TO_CENTS = "self.balance *= 100"
ONCE = "if 'unit' not in saved: self.balance *= 100; self.unit = 'cent'"
VOLATILE = "self.session = uuid.uuid4(); self.lock = threading.Lock()"


@each_place
@pytest.mark.slow_after(2)
def test_a_conversion_that_would_repeat_is_refused_until_it_recognises_its_result(cluster, cell, place):
    account = declare(cluster, cell, ACCOUNT, place)
    account.pay(95).result()
    with pytest.raises(ReloadFailed, match=r"Account.__setstate__ changes balance again.*recognise"):
        declare(cluster, cell, with_hook(TO_CENTS, VOLATILE), place)
    assert account.pay(0).result() == 5
    declare(cluster, cell, with_hook(ONCE, VOLATILE), place)
    cluster.migrate_sandbox("it-0-of-1" if place == "entity" else "it")
    assert account.pay(0).result() == 500


def test_a_conversion_that_cannot_read_its_result_is_refused(cluster, cell):
    declare(cluster, cell, ACCOUNT)
    with pytest.raises(ReloadFailed, match=r"Account.__setstate__ raises KeyError"):
        declare(cluster, cell, with_hook("self.cents = vars(self).pop('balance') * 100"))


@pytest.mark.slow
def test_an_object_that_is_converted_in_place_is_tried_on_a_copy(cluster, cell):
    account = declare(cluster, cell, ACCOUNT.replace("# init", "weakref.finalize(self, int)"))
    with pytest.raises(ReloadFailed, match="changes balance again"):
        declare(cluster, cell, with_hook(TO_CENTS))
    assert account.balance == 100
    assert declare(cluster, cell, with_hook(ONCE)).balance == 10_000


@pytest.mark.slow
def test_a_hook_that_counts_its_runs_is_accepted_once(cluster, cell):
    counting = with_hook("self.loads = saved.get('loads', 0) + 1")
    declare(cluster, cell, ACCOUNT)
    assert declare(cluster, cell, counting, accept_edits=["Account"]).loads == 1
    assert declare(cluster, cell, counting.replace("-=", "+=")).loads == 2


@pytest.mark.slow
def test_a_hook_that_starts_a_thread_runs_only_once(cluster, cell, tmp_path):
    done = tmp_path / "done"
    watching = with_hook("threading.Thread(target=self.watch, name='watcher').start()")
    watching += f"    def watch(self):\n        while not os.path.exists({str(done)!r}): threading.Event().wait(0.01)\n"
    declare(cluster, cell, ACCOUNT, durable=False)
    try:
        declare(cluster, cell, "import os" + watching, durable=False)
    finally:
        watchers = [thread for thread in threading.enumerate() if thread.name == "watcher"]
        done.touch()
        for thread in watchers:
            thread.join()
    assert len(watchers) == 1
