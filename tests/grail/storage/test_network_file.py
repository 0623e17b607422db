"""Finding a running network: only from the owner's own state folder, only one that lives."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from grail.errors import DecodeError, InvalidInput, TooNew, Unavailable
from grail.storage.network_file import (
    ELSEWHERE,
    ENDED,
    FILE,
    NetworkFile,
    Operator,
    find,
    find_devnet_or_joined,
    get_joined_folder,
    get_network_folder,
    load,
    running,
    start_time,
)
from grail.storage.private_files import ensure_private_folder
from grail.types import XOnlyKey


@pytest.fixture(autouse=True)
def state(monkeypatch, tmp_path) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def network(name: str, manager: tuple[int, int] | None = None) -> NetworkFile:
    folder = get_network_folder(name)
    folder.mkdir(mode=0o700, exist_ok=True)
    operator = Operator("operator-01", XOnlyKey(b"\x01" * 32), "http://127.0.0.1:1", folder / "s")
    started = start_time(os.getpid())
    assert started is not None
    file = NetworkFile(
        name,
        folder,
        "regtest",
        "http://127.0.0.1:2",
        folder / "c",
        folder / "f",
        (operator,),
        manager or (os.getpid(), started),
        "swordfish",
    )
    file.save()
    return file


def test_what_is_saved_is_loaded() -> None:
    saved = network("one")
    assert load(saved.folder) == saved
    assert (saved.folder / FILE).stat().st_mode & 0o777 == 0o600


def test_D6_the_token_is_not_in_the_repr() -> None:
    assert "swordfish" not in repr(network("one"))


def test_the_only_one_is_found_and_else_the_default() -> None:
    one = network("one")
    assert find() == one
    network("two")
    with pytest.raises(InvalidInput, match="several devnets are running: one, two"):
        find()
    default = network("default")
    assert find() == default
    assert find("two").name == "two"


def test_a_dead_one_is_not_found() -> None:
    ended = subprocess.Popen([sys.executable, "-c", ""])
    started = start_time(ended.pid)
    ended.wait()
    dead = network("one", (ended.pid, started or 1))
    assert not dead.running
    with pytest.raises(Unavailable, match="no devnet is running") as caught:
        find()
    assert "grail devnet salvage --name one" in caught.value.hint
    with pytest.raises(Unavailable, match="'one' is not running") as caught:
        find("one")
    assert "grail devnet salvage --name one" in caught.value.hint


def test_D12_a_recycled_process_number_is_not_the_manager() -> None:
    # This test's own process has the number; but the manager began at another time.
    started = start_time(os.getpid())
    assert started is not None
    assert not replace(network("one"), manager=(os.getpid(), started - 1)).running


def test_none_at_all() -> None:
    with pytest.raises(Unavailable, match="no devnet is running") as caught:
        find()
    assert caught.value.hint == "start one: grail devnet up"
    with pytest.raises(Unavailable, match="'one' is not running") as caught:
        find("one")
    assert caught.value.hint == "start it: grail devnet up --name one"


@pytest.mark.parametrize("name", ["", "..", "a/b", "A", "a" * 40, "-a", "a.b", "\n"])
def test_D11_names_cannot_leave_the_folder(name) -> None:
    with pytest.raises(InvalidInput, match="devnet name"):
        get_network_folder(name)


def test_D22_a_file_in_the_current_folder_is_not_taken(monkeypatch, tmp_path) -> None:
    planted = network("one")
    elsewhere = tmp_path / "project"
    elsewhere.mkdir()
    (elsewhere / FILE).write_bytes((planted.folder / FILE).read_bytes())
    (planted.folder / FILE).unlink()
    monkeypatch.chdir(elsewhere)
    with pytest.raises(Unavailable):
        find()


def test_D8_a_folder_open_to_others_is_not_trusted() -> None:
    file = network("one")
    file.folder.chmod(0o755)
    with pytest.raises(InvalidInput, match="expected 0700"):
        load(file.folder)
    assert running() == []


def test_D8_a_link_in_place_of_the_file_is_not_followed(tmp_path) -> None:
    file = network("one")
    (file.folder / FILE).rename(tmp_path / "moved")
    (file.folder / FILE).symlink_to(tmp_path / "moved")
    with pytest.raises(InvalidInput):
        load(file.folder)


def edited(change) -> bytes:
    file = network("one")
    body = json.loads((file.folder / FILE).read_text())
    change(body)
    return json.dumps(body).encode()


@pytest.mark.parametrize(
    "damage",
    [
        lambda: b"",
        lambda: b"{",
        lambda: b"[]",
        lambda: b"null",
        lambda: b"\xff",
        lambda: b" " * 2_000_000,
        lambda: edited(lambda body: body.pop("token")),
        lambda: edited(lambda body: body.update(format=2)),
        lambda: edited(lambda body: body.update(format=3)),
        lambda: edited(lambda body: body["operators"][0].update(key="zz")),
        lambda: edited(lambda body: body.update(manager=5)),
    ],
)
def test_a_damaged_file_is_a_typed_error(damage) -> None:
    raw: bytes = damage()
    folder: Path = network("one").folder
    (folder / FILE).write_bytes(raw)
    with pytest.raises(DecodeError):
        load(folder)
    assert running() == []


def newer(name: str) -> Path:
    """A network as a later version writes it: its file has names that this one does not know."""
    file = network(name)
    (file.folder / FILE).write_text(json.dumps({"format": 3, "name": name, "node": "elsewhere"}))
    return file.folder


def test_a_network_of_a_newer_version_is_called_that() -> None:
    """And never taken for none, in whose place another could be started."""
    folder = newer("one")
    for call in (lambda: load(folder), lambda: find("one"), find):
        with pytest.raises(TooNew, match="made by a newer version of Grail Pro") as caught:
            call()
        assert "one" in str(caught.value)
    # One that runs here is no less found.
    assert find("two" if network("two").running else None).name == "two"
    assert find().name == "two"


def test_a_folder_that_was_moved_is_opened_where_it_is() -> None:
    saved = network("one")
    for path in (saved.node_cookie, saved.configuration, saved.operators[0].socket):
        path.write_text("here")
    moved = saved.folder.rename(get_network_folder("two"))
    found = load(moved)
    assert found.node_cookie == moved / "c"
    assert found.configuration == moved / "f"
    assert found.operators[0].socket == moved / "s"


def test_a_copy_of_a_running_networks_folder_is_another_network_that_does_not_run() -> None:
    saved = network("one")
    assert load(saved.folder).running
    copied = load(Path(shutil.copytree(saved.folder, get_network_folder("two"))))
    assert not copied.running
    assert copied.configuration == copied.folder / "f"
    assert copied.operators[0].socket == copied.folder / "s"


def joined(name: str) -> NetworkFile:
    """A network that was joined by an invite."""
    like = network("model")
    shutil.rmtree(like.folder)
    folder = ensure_private_folder(get_joined_folder() / name)
    made = replace(
        like,
        name=name,
        folder=folder,
        configuration=folder / "f",
        charter=folder / "charter",
        manager=ELSEWHERE,
        operators=tuple(replace(each, certificate=b"DER") for each in like.operators),
    )
    made.save()
    return made


def test_a_joined_network_has_a_format_that_released_versions_refuse() -> None:
    saved = joined("club")
    assert load(saved.folder) == saved
    assert json.loads((saved.folder / FILE).read_text())["format"] == 2
    assert json.loads((network("one").folder / FILE).read_text())["format"] == 1
    moved = saved.folder.rename(get_joined_folder() / "guild")
    assert (load(moved).name, load(moved).charter) == ("guild", moved / "charter")


def test_a_devnet_with_a_ceremonys_keys_has_a_format_that_released_versions_refuse() -> None:
    (saved := replace(network("one"), bundles=(b"zkBTC", b"token", b"pool"))).save()
    assert load(saved.folder) == saved
    assert json.loads((saved.folder / FILE).read_text())["format"] == 2


def test_a_joined_network_is_the_default_only_if_there_is_no_other_network() -> None:
    joined("club")
    assert find_devnet_or_joined().name == find_devnet_or_joined("club").name == "club"
    with pytest.raises(Unavailable):
        find_devnet_or_joined("clbu")
    devnet = network("one")
    assert (find_devnet_or_joined().name, find_devnet_or_joined("club").name) == ("one", "club")
    replace(devnet, manager=ENDED).save()
    with pytest.raises(Unavailable):  # a script for the devnet must not spend the club's coins
        find_devnet_or_joined()
    shutil.rmtree(devnet.folder)
    joined("guild")
    with pytest.raises(InvalidInput):
        find_devnet_or_joined()


def test_a_devnet_is_never_taken_for_a_joined_network_of_its_name() -> None:
    joined("club")
    with pytest.raises(Unavailable):
        find("club")
    network("club")
    with pytest.raises(InvalidInput):
        find_devnet_or_joined("club")
