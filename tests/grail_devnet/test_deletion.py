"""Neither `grail devnet down` nor a hint deletes a devnet that the user did not mean."""

import io
import os
import re
import tempfile
from dataclasses import replace

import pytest

from grail.errors import InvalidInput, Unavailable
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.joined_network import adapt_hint_to_network
from grail.storage.network_file import ENDED, NetworkFile, find, get_network_folder, start_time
from grail_devnet.cli.deletion import choose_devnet_to_delete
from grail_devnet.network.state import FolderClaim, StateFolder


@pytest.fixture
def make_devnet(monkeypatch):
    claims = []

    def make(name, state, path=None):
        path = path or get_network_folder(name)
        claim = FolderClaim.take(path, daemon=state == "daemon", keep=True)
        claims.append(claim)
        manager = ENDED if state in ("stopped", "dead") else (os.getpid(), start_time(os.getpid()))
        file = NetworkFile(name, path, "regtest", "", path / "c", path / "c", (), manager, "t")
        file.save()
        if state not in ("daemon", "program"):
            claim.stopped = state != "dead"
            claim.release()
        return file

    with tempfile.TemporaryDirectory() as folder:  # a socket's path must be short
        monkeypatch.setenv("XDG_STATE_HOME", folder)
        yield make
        for claim in claims:
            claim.release()


@pytest.mark.parametrize(
    ("default", "lab", "chosen"),
    [
        ("stopped", "daemon", "lab"),
        ("stopped", "stopped", "default"),
        ("daemon", "daemon", "default"),
        (None, "program", "lab"),
        ("stopped by a live program", "daemon", "default"),
        ("stopped", "stopped by a live program", "lab"),
    ],
)
def test_a_script_keeps_its_released_choice(make_devnet, default, lab, chosen):
    if default:
        make_devnet("default", default)
    make_devnet("lab", lab)
    assert choose_devnet_to_delete(can_ask=False) == chosen


@pytest.mark.parametrize("default", ["stopped", "dead"])
def test_a_script_needs_a_name_to_end_the_devnet_of_a_program(make_devnet, default):
    make_devnet("default", default)
    make_devnet("lab", "program")
    with pytest.raises(InvalidInput) as caught:
        choose_devnet_to_delete(can_ask=False)
    assert re.findall(r"--name (\w+)", caught.value.hint) == ["default", "lab"]


def test_a_person_is_asked_and_only_a_name_deletes(make_devnet, monkeypatch):
    make_devnet("default", "stopped")
    make_devnet("lab", "daemon")
    monkeypatch.setattr("sys.stdin", io.StringIO("default\nlab\n\ny\n"))
    assert choose_devnet_to_delete(can_ask=True) == "default"
    assert choose_devnet_to_delete(can_ask=True) == "lab"
    for _ in range(2):
        with pytest.raises(InvalidInput):
            choose_devnet_to_delete(can_ask=True)


@pytest.mark.parametrize("name", ["default", "lab"])
@pytest.mark.parametrize(
    ("state", "fail"),
    [
        ("stopped", lambda path: StateFolder(path).check_not_stopped()),
        ("stopped", lambda path: find(path.name)),
        ("stopped by a live program", lambda _: find()),
        ("daemon", FolderClaim.take),
    ],
)
def test_each_command_of_a_hint_names_its_devnet(make_devnet, name, state, fail):
    with pytest.raises((InvalidInput, Unavailable)) as caught:
        fail(make_devnet(name, state).folder)
    assert set(re.findall(r"grail devnet \w+(?: --name (\w+))?", caught.value.hint)) == {name}


def test_the_hint_for_a_renamed_folder_names_that_folder(make_devnet):
    replace(make_devnet("copy", "stopped"), name="original").save()
    with pytest.raises(Unavailable) as caught:
        find()
    assert "down --name copy" in caught.value.hint


def test_the_hint_for_a_custom_folder_does_not_reach_its_namesake(make_devnet):
    path = get_network_folder("lab").parent.parent / "lab"
    make_devnet("lab", "stopped", path)
    with pytest.raises(InvalidInput) as caught:
        StateFolder(path).check_not_stopped()
    assert "grail devnet" not in caught.value.hint
    assert str(path) in caught.value.hint


def test_a_wallets_hint_mines_on_its_own_devnet(make_devnet):
    file = make_devnet("lab", "daemon")
    hint = adapt_hint_to_network(WAIT_FOR_BLOCK_HINT, file)
    assert "`grail devnet mine --name lab`" in hint
    assert adapt_hint_to_network(hint, file) == hint
