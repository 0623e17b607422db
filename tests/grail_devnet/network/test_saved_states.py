"""States of a devnet, as folders: nothing is deleted before its replacement is known to be good."""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from grail.errors import DecodeError, InvalidInput, Unavailable
from grail.storage.network_file import ENDED, FILE, NetworkFile
from grail.storage.store import SHARED_LINK, DiskStore
from grail_devnet.network import saved_states
from grail_devnet.network.state import FUNDED_DIR, FolderClaim


@pytest.fixture
def network(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    folder = tmp_path / "network"
    folder.mkdir(mode=0o700)
    (folder / "wallet").write_text("before")
    NetworkFile("network", folder, "regtest", "", folder / "c", folder / "c", (), ENDED, "").save()
    saved_states.save(folder, "before")
    (folder / "wallet").write_text("now")
    return folder


def test_a_state_takes_the_place_of_what_is_there_once_it_is_whole(network: Path) -> None:
    ended = []
    saved_states.restore("before", network, lambda: ended.append((network / "wallet").read_text()))
    assert ended == ["now"]
    assert (network / "wallet").read_text() == "before"


def test_V10_a_state_neither_has_nor_replaces_the_shared_link(network: Path) -> None:
    store = DiskStore(network)
    store.write(SHARED_LINK, b"old")
    assert not (saved_states.save(network, "shared") / SHARED_LINK).exists()
    store.write(SHARED_LINK, b"new")
    saved_states.restore("shared", network)
    assert store.read(SHARED_LINK, secret=True) == b"new"
    saved_states.restore_and_start("shared", network, lambda: None, lambda: None)
    assert store.read(SHARED_LINK, secret=True) == b"new"


def test_a_disk_that_takes_no_copy_costs_nothing(
    network: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(saved_states, "_copy_tree", full)
    with pytest.raises(Unavailable):
        saved_states.restore("before", network, lambda: pytest.fail("the network was ended"))
    assert (network / "wallet").read_text() == "now"


def test_a_dead_network_with_wallets_becomes_a_state_and_no_other_does(network: Path) -> None:
    """A new one of its name deleted the wallets."""
    assert saved_states.set_aside(network) == ""
    assert saved_states.set_aside(network / "none") == ""
    (network / "wallets").mkdir(mode=0o700)
    (network / "wallets" / "alice.json").write_text('{"keys": []}')
    running = FolderClaim.take(network, keep=True)
    assert saved_states.set_aside(network) == ""
    running.release()
    said = saved_states.set_aside(network)
    assert not network.exists()
    found = re.search(r"grail devnet load (\S+)", said)
    assert found is not None
    saved_states.restore(found[1], network)
    assert (network / "wallets" / "alice.json").read_text() == '{"keys": []}'
    (network / "stopped").touch()
    with pytest.raises(InvalidInput, match="a stopped devnet lies"):
        saved_states.set_aside(network)


def test_a_dead_network_of_a_class_is_kept_though_its_students_have_the_wallets(
    network: Path,
) -> None:
    (network / FUNDED_DIR).mkdir()
    (network / FUNDED_DIR / "student").touch()
    assert saved_states.set_aside(network)
    assert len(states()) == 2


def states() -> list[Path]:
    return sorted(saved_states.folder_of("before").parent.iterdir())


def emptied(state: Path) -> None:
    shutil.rmtree(state)
    state.mkdir(mode=0o700)


@pytest.mark.parametrize(
    "damage",
    [
        emptied,
        lambda state: (state / "wallet").unlink(),
        lambda state: (state / "wallet").write_text("befort"),
        lambda state: (state / FILE).write_text("{"),
        lambda state: (state / saved_states.MANIFEST).write_text(""),
    ],
)
def test_a_damaged_state_is_refused_before_the_network_is_ended(
    network: Path, damage: Callable[[Path], object]
) -> None:
    damage(saved_states.folder_of("before"))
    with pytest.raises(DecodeError):
        saved_states.restore("before", network, pytest.fail)
    with pytest.raises(DecodeError):
        saved_states.restore_and_start("before", network, pytest.fail, pytest.fail)
    assert (network / "wallet").read_text() == "now"


@pytest.mark.parametrize("error", [Unavailable("no start"), KeyboardInterrupt()])
def test_a_state_that_does_not_start_gives_the_folder_back(
    network: Path, error: BaseException
) -> None:
    def start() -> None:
        assert {(each / "wallet").read_text() for each in states()} == {"before", "now"}
        raise error

    with pytest.raises(type(error)):
        saved_states.restore_and_start("before", network, list, start)
    assert (network / "wallet").read_text() == "now"
    assert len(states()) == 1


@pytest.mark.parametrize("checked", [True, False])
def test_only_a_checked_state_deletes_the_network_that_it_replaces(
    network: Path, checked: bool
) -> None:
    if not checked:
        (saved_states.folder_of("before") / saved_states.MANIFEST).unlink()
    message = saved_states.restore_and_start("before", network, list, list)
    assert (network / "wallet").read_text() == "before"
    kept = [(each / "wallet").read_text() for each in states()]
    assert (kept, bool(message)) == ((["before"], False) if checked else (["before", "now"], True))


def test_a_damaged_network_does_not_replace_a_good_state(network: Path) -> None:
    (network / FILE).unlink()
    with pytest.raises(DecodeError):
        saved_states.save(network, "before")
    assert (saved_states.check("before") / "wallet").read_text() == "before"
