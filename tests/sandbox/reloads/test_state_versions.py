"""A GenServer's state keeps its version through reloads, restarts and restores."""

import pytest

from superlearner.errors import CheckpointFailed, MoveFailed, ReloadFailed, StartFailed
from superlearner.otp import GenServer, Runtime, Stop, child, supervisor


class Euros(GenServer):
    def init(self):
        return 5


class Redeployed(Euros):
    pass


class Patched(Euros):
    version = "patched"


class Cents(Euros):
    version = 2

    def code_change(self, old_version, euros):
        return euros * 100


class BackToEuros(Euros):
    async def code_change(self, old_version, cents):
        return cents // 100


def till(server):
    return child(server, id="till", name="till")


def snapshot_after(first, *later):
    with Runtime(till(first)) as rt:
        for server in later:
            rt.reload(till(server))
        return rt.snapshot()


def restored(server, snapshot):
    with Runtime(till(server), restore=snapshot) as rt:
        return rt.get_state("till")


def test_redeployed_old_version_is_refused_until_it_converts_back(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    shop.reload(till(Patched))
    shop.reload(till(Cents))
    shop.migrate()
    with pytest.raises(ReloadFailed, match=r"converted from version 1 to 2.* Give Redeployed a code_change"):
        shop.reload(till(Redeployed))
    assert shop.get_state("till") == 500
    shop.reload(till(BackToEuros))
    shop.reload(till(Redeployed))
    assert shop.get_state("till") == 5


class UnversionedCents(Cents):
    version = 1


@pytest.mark.slow
def test_class_that_may_predate_a_conversion_is_refused_until_it_is_accepted(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    shop.reload(till(UnversionedCents))
    shop.reload(till(UnversionedCents))
    shop.restart()
    with pytest.raises(ReloadFailed, match=r"Redeployed may misread a state .* without a new version"):
        shop.reload(till(Redeployed))
    shop.reload(till(Redeployed), accept_edits=[Redeployed])
    shop.reload(till(Redeployed))
    assert shop.get_state("till") == 500


def test_checkpoint_from_before_a_conversion_without_a_new_version_is_refused(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    before = shop.checkpoint()
    shop.reload(till(UnversionedCents))
    with pytest.raises(CheckpointFailed, match=r"UnversionedCents\.code_change is new.*a new version"):
        shop.restore(before["epoch"], before["seq"])
    assert shop.get_state("till") == 500


def test_a_new_version_converts_a_checkpoint_that_a_new_code_change_would_miss():
    with pytest.raises(StartFailed, match="Give UnversionedCents a new version"):
        restored(UnversionedCents, snapshot_after(Euros))
    assert restored(Cents, snapshot_after(Euros)) == 500


def test_restoring_a_state_that_was_converted_without_a_new_version():
    snapshot = snapshot_after(Euros, UnversionedCents)
    with pytest.raises(StartFailed, match=r"Euros may misread.*Give Euros a new version"):
        restored(Euros, snapshot)
    assert restored(UnversionedCents, snapshot) == restored(PatchedCents, snapshot) == 500


def test_refusal_outlives_a_restart_from_init(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    shop.reload(till(Cents))
    shop.terminate_child("root", "till")
    shop.restart_child("root", "till")
    with pytest.raises(ReloadFailed, match="converted from version 1 to 2"):
        shop.reload(till(Redeployed))


def test_checkpoint_from_before_a_reload_is_converted_once(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    before = shop.checkpoint()
    shop.reload(till(Cents))
    shop.restore(before["epoch"], before["seq"])
    shop.restart()
    assert shop.get_state("till") == 500


class Spoiling(Euros):
    version = 2

    def code_change(self, old_version, euros):
        return euros * 100, (n for n in ())

    def handle_cast(self, message, state):
        return state[0]


def test_last_picklable_state_keeps_its_own_version(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    shop.checkpoint()
    shop.reload(till(Spoiling))
    shop.restart()
    shop.cast("till", "repair")
    assert shop.get_state("till") == 500


def test_stopped_child_keeps_its_version(cluster):
    shop = cluster.create_sandbox("shop", till(Euros))
    shop.reload(till(Cents))
    shop.reload(Patched, accept_edits=[Cents])
    with pytest.raises(ReloadFailed, match="converted from version 1 to 2"):
        shop.roll_back(1)
    shop.roll_back()
    assert shop.get_state("till") == 500


def test_restore_hook_gets_the_converted_state():
    class Merging(Cents):
        def restore(self, saved, state):
            return saved, state

    assert restored(Merging, snapshot_after(Euros)) == (500, 5)


def test_restore_under_the_old_version_needs_code_change():
    snapshot = snapshot_after(Euros, Cents)
    with pytest.raises(StartFailed, match="converted from version 1 to 2"):
        restored(Euros, snapshot)
    assert restored(BackToEuros, snapshot) == 5


@pytest.mark.parametrize("convert", [lambda: Stop("no"), lambda: None, lambda: 1 / 0])
def test_failed_conversion_fails_the_restore(convert):
    class Failing(Cents):
        def code_change(self, old_version, euros):
            return convert()

    with pytest.raises(StartFailed, match=r"Failing\.code_change failed for version 1"):
        restored(Failing, snapshot_after(Euros))


def test_checkpoint_without_versions_is_not_converted():
    snapshot = snapshot_after(Euros)
    del snapshot["versions"]
    assert restored(Cents, snapshot) == 5


def test_version_that_compares_by_identity_is_not_converted():
    class Opaque(Cents):
        version = object()

    assert restored(Opaque, snapshot_after(Opaque)) == 5


class PatchedCents(Euros):
    version = "patched cents"


class Refusing(GenServer):
    def init(self):
        return Stop("no")


def fail_reload(rt):
    """Have a reload fail after the till has been converted."""
    with pytest.raises(ReloadFailed):
        rt.reload(supervisor([till(Cents), child(Refusing)]))


def restart_from_init(rt):
    rt.terminate_child("root", "till")
    rt.restart_child("root", "till")


def test_failed_reload_leaves_the_old_version():
    with Runtime(till(Euros)) as rt:
        fail_reload(rt)
        assert restored(Euros, rt.snapshot()) == 5
        assert restored(Cents, rt.snapshot()) == 500


@pytest.mark.parametrize("steps", [[], [restart_from_init], [fail_reload, restart_from_init]])
def test_every_version_from_before_a_conversion_stays_refused(steps):
    with Runtime(till(Euros)) as rt:
        rt.reload(till(Patched))
        for step in steps:
            step(rt)
        rt.reload(till(Cents))
        rt.reload(till(PatchedCents))
        for server in (Euros, Patched):
            with pytest.raises(ReloadFailed, match="no code_change to convert it back"):
                rt.reload(till(server))
        assert rt.get_state("till") == 500


def test_doubt_about_a_version_outlives_a_restart_until_it_is_accepted():
    with Runtime(till(Euros)) as rt:
        rt.reload(till(UnversionedCents))
        restart_from_init(rt)
        with pytest.raises(ReloadFailed, match="without a new version"):
            rt.reload(till(Euros))
        rt.reload(till(Euros), accept_edits=[Euros])
        restart_from_init(rt)
        rt.reload(till(Euros))


def test_code_change_that_has_never_run_leaves_no_doubt():
    assert restored(Euros, snapshot_after(UnversionedCents, UnversionedCents, Euros)) == 5


def test_new_child_does_not_inherit_the_version_of_an_earlier_one():
    with Runtime(till(Euros)) as rt:
        for app in (till(Cents), supervisor([]), till(Euros)):
            rt.reload(app)
        assert restored(Cents, rt.snapshot()) == 500


def test_restore_records_whether_it_has_converted_the_state():
    with Runtime(till(Patched), restore=snapshot_after(Euros)) as rt:
        assert restored(Euros, rt.snapshot()) == 5
    with Runtime(till(Cents), restore=snapshot_after(Euros)) as rt:
        snapshot = rt.snapshot()
    with pytest.raises(StartFailed, match="converted from version 1 to 2"):
        restored(Euros, snapshot)


def test_async_restore_hook_gets_the_converted_state():
    class Merging(Cents):
        async def restore(self, saved, state):
            return saved, state

    assert restored(Merging, snapshot_after(Euros)) == (500, 5)


def test_new_version_of_the_same_class_converts(monkeypatch):
    with Runtime(till(Cents)) as rt:
        monkeypatch.setattr(Cents, "version", 3)
        rt.reload(till(Cents))
        assert rt.get_state("till") == 500


def test_rollback_converts_for_a_version_that_has_not_used_the_state():
    with Runtime(till(PatchedCents)) as rt:
        rt.replace_state("till", 500)
        rt.reload(till(BackToEuros), crossed=[till(PatchedCents)])
        assert rt.get_state("till") == 5


@pytest.mark.parametrize("crossed", [[UnversionedCents, Patched], [Patched, UnversionedCents]])
def test_rollback_converts_if_any_version_in_between_has(crossed):
    with Runtime(till(BackToEuros)) as rt:
        for server in crossed:
            rt.reload(till(server))
        rt.reload(till(BackToEuros), crossed=[till(server) for server in crossed])
        assert rt.get_state("till") == 5


def test_added_supervisor_whose_server_cannot_be_restored_prevents_a_migration(cluster):
    class Unrestorable(Euros):
        def restore(self, saved, state):
            raise OSError("locked")

    shop = cluster.create_sandbox("shop", supervisor([], kind="dynamic"))
    shop.start_child("root", supervisor([till(Unrestorable)]))
    with pytest.raises(MoveFailed, match="locked"):
        shop.migrate()
    assert shop.get_state("till") == 5
