"""A ceremony's folder: parties contribute in turn, and each finds out what became of his part."""

from __future__ import annotations

import fcntl
import json
import os
import re
import shlex
import shutil
import signal
import threading
from pathlib import Path

import pytest
from drivers.shell import grail, told
from generators import ptau_file
from generators.phase2_keys import changed, links, mixed_circuit, small_app, with_links
from hypothesis import given
from hypothesis import strategies as st
from sample_apps.sample_circuit import R1CS

from grail import native
from grail.apps import shipped
from grail.contract.circuits.ceremony import folder
from grail.contract.circuits.ceremony.layout import Manifest
from grail.errors import CeremonyInvalid, DecodeError, InvalidInput, TooNew, Unavailable
from grail.zk import phase2

ROOT = Path(__file__).resolve().parents[5]
PAGE = (ROOT / "docs/how-to/trusted-setup.md").read_text()
CHECKS_PAGE = (ROOT / "docs/internals/ceremony-checks.md").read_text()
APPS = [small_app("Jar", put=R1CS), small_app("Box", shut=mixed_circuit(1, rows=4))]
KEYS, PUT, SHUT = Path("keys"), Path("keys/Jar/put.zkey"), Path("keys/Box/shut.zkey")


@pytest.fixture(scope="module")
def begun(tmp_path_factory):
    """A folder to which ann has contributed, her state folder, and the first keys."""
    here = tmp_path_factory.mktemp("ceremony")
    (here / "small.ptau").write_bytes(ptau_file.quick(5))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(here / "ann"))
        folder.create_ceremony(here / "first", here / "small.ptau", APPS)
        shutil.copytree(here / "first", here / "keys")
        folder.contribute(here / "keys", APPS, "ann")
    return here


@pytest.fixture(autouse=True)
def be(begun, tmp_path, monkeypatch):
    """Begins as ann, in a copy of `begun`. `be(name)` changes to another party's machine."""
    shutil.copytree(begun, tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)

    def party(name):
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / name))

    party("ann")
    return party


def refusal(apps=APPS):
    with pytest.raises(CeremonyInvalid) as caught:
        folder.verify(KEYS, apps)
    return caught.value.rule, Path(caught.value.file), caught.value.contributor


def files(path=KEYS):
    return {each: each.read_bytes() for each in path.rglob("*") if each.is_file()}


def test_each_party_finds_his_own_contribution(be):
    be("ben")
    assert not folder.verify(KEYS, APPS).mine
    made = folder.contribute(KEYS, APPS, "ben")
    assert made == folder.verify(KEYS, APPS)
    be("ann")
    found = folder.verify(KEYS, APPS)
    assert found.mine
    assert [(c.name, c.mine, c.keys) for c in found.contributors] == [
        ("ann", True, 2),
        ("ben", False, 2),
    ]
    assert [c.hash for c in found.contributors] == [c.hash for c in made.contributors]
    assert found.of("Jar")["put"].read() == PUT.read_bytes()


def test_Z9_a_key_without_a_contribution_is_refused(be):
    be("ben")
    shutil.copy("first/Box/shut.zkey", SHUT)
    assert refusal() == ("NoContribution", SHUT, "")


def test_Z9_a_tampered_contribution_is_refused_by_name_and_gets_no_secret():
    folder.contribute(KEYS, APPS, "eve")
    folder.verify(KEYS, APPS)  # a verdict is remembered only for the same bytes
    ann, eve = links(SHUT.read_bytes())
    SHUT.write_bytes(with_links(SHUT.read_bytes(), [ann, ann[:64] + eve[64:]]))
    assert refusal() == refusal() == ("Link", SHUT, "eve")
    before = files()
    with pytest.raises(CeremonyInvalid):
        folder.contribute(KEYS, APPS, "ben")
    assert files() == before


def test_Z9_a_folder_that_dropped_my_contribution_is_refused_until_I_contribute_again():
    """Eve goes on from the first key, under ann's name."""
    SHUT.write_bytes(phase2.add_contribution(Path("first/Box/shut.zkey").read_bytes(), "ann"))
    assert refusal() == ("Dropped", SHUT, "ann")
    folder.contribute(KEYS, APPS, "ann")
    assert folder.verify(KEYS, APPS).mine


def test_Z9_my_last_contribution_must_be_in_under_its_name():
    old = PUT.read_bytes()
    folder.contribute(KEYS, APPS, "ben")
    PUT.write_bytes(PUT.read_bytes().removesuffix(b"ben") + b"eve")
    assert refusal() == ("Dropped", PUT, "ben")
    PUT.write_bytes(old)
    assert refusal() == ("Dropped", PUT, "ben")


def test_another_ceremony_for_the_same_apps_need_not_have_my_contribution(be):
    be("ben")
    folder.create_ceremony("other", "small.ptau", APPS)
    folder.contribute("other", APPS, "ben")
    be("ann")
    assert not folder.verify("other", APPS).mine


def test_Z9_a_swapped_circuit_is_refused():
    folder.verify(KEYS, APPS)
    other = [APPS[0], small_app("Box", shut=mixed_circuit(2, rows=4))]
    assert refusal(other) == ("Circuit", SHUT.with_suffix(".r1cs"), "")
    SHUT.with_suffix(".r1cs").write_bytes(other[1].circuits["shut"].r1cs)
    assert refusal(other) == ("Circuit", SHUT, "")
    assert refusal([APPS[0], small_app("Box", open=R1CS)])[:2] == (
        "Circuit",
        KEYS / "manifest.json",
    )


def test_Z9_other_powers_of_tau_are_refused():
    ptau = KEYS / "powers.ptau"
    ptau.write_bytes(ptau_file.cut(ptau_file.quick(5), 4))
    assert refusal() == ("PtauChanged", ptau, "")


def test_a_key_that_snarkjs_left_beside_the_old_one_is_named():
    shutil.copy(PUT, "keys/Jar/next.zkey")
    assert refusal() == ("ExtraFile", Path("keys/Jar/next.zkey"), "")


def test_a_key_that_changes_after_its_verification_is_not_handed_out():
    key = folder.verify(KEYS, APPS).of("Jar")["put"]
    shutil.copy("first/Jar/put.zkey", PUT)
    with pytest.raises(CeremonyInvalid) as caught:
        key.read()
    assert caught.value.rule == "Changed"


def test_wrong_folders_files_and_apps_are_wrong_input():
    for wrong in (
        lambda: folder.verify("nowhere", APPS),
        lambda: folder.verify(KEYS, APPS[:1]),
        lambda: folder.create_ceremony(KEYS, "small.ptau", APPS),
        lambda: folder.create_ceremony("fresh", "nowhere.ptau", APPS),
        lambda: folder.create_ceremony(
            "fresh", "small.ptau", [small_app("Jar", put=R1CS, Put=R1CS)]
        ),
    ):
        with pytest.raises(InvalidInput):
            wrong()
    PUT.unlink()
    os.mkfifo(PUT)
    with pytest.raises(InvalidInput):
        folder.verify(KEYS, APPS)


def test_damaged_powers_of_tau_leave_no_folder():
    parts = ptau_file.sections(ptau_file.quick(5))
    Path("bad.ptau").write_bytes(ptau_file.joined({**parts, 14: parts[15]}))
    before = set(Path().iterdir())
    for _ in range(2):
        with pytest.raises(CeremonyInvalid) as caught:
            folder.create_ceremony("fresh", "bad.ptau", APPS)
        assert (caught.value.rule, caught.value.file) == ("PtauDamaged", "bad.ptau")
    assert set(Path().iterdir()) == before


def test_an_empty_folder_is_filled_and_names_stay_inside_it():
    Path("empty").mkdir()
    (key,) = folder.create_ceremony("empty", "small.ptau", [small_app("..", **{"../a": R1CS})]).keys
    assert key.path.resolve().parent.parent == Path("empty").resolve()
    assert len(files(Path("empty"))) == 4


def test_ctrl_c_during_a_call_of_the_crate_changes_nothing(monkeypatch):
    real, ended, calls, before = native.zkey_contribute, threading.Event(), [], files()

    def second_is_long(zkey, name):
        if calls:
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
            ended.wait()
        calls.append(name)
        return real(zkey, name)

    monkeypatch.setattr(native, "zkey_contribute", second_is_long)
    monkeypatch.setattr(shipped, "compile_network_apps", lambda: APPS)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        stopped = grail("keys", "contribute", "keys", "--name", "ben")
    finally:
        signal.signal(signal.SIGINT, previous)
        ended.set()
    assert (stopped.returncode, files()) == (130, before)
    assert "give-up" not in stopped.stderr


def test_a_kill_between_two_renames_leaves_a_usable_folder(be):
    PUT.write_bytes(phase2.add_contribution(PUT.read_bytes(), "ben"))
    Path("keys/Box/.shut.zkey.next").write_bytes(b"left behind")
    be("ben")
    own = folder.contribute(KEYS, APPS, "ben").contributors[-1]
    be("ann")
    found = folder.verify(KEYS, APPS).contributors
    assert [(each.name, each.keys) for each in found] == [("ann", 2), ("ben", 1), ("ben", 2)]
    assert found[-1].hash == own.hash
    assert len(files()) == 6


def test_two_contributors_at_once_do_not_overwrite_each_other():
    handle = os.open(KEYS, os.O_RDONLY)
    fcntl.flock(handle, fcntl.LOCK_EX)
    with pytest.raises(Unavailable):
        folder.contribute(KEYS, APPS, "ben")
    os.close(handle)


def test_D21_a_contributors_name_stays_text(be):
    be("ben")
    name = "<b>\x1b[2J\nYour contribution is in."
    PUT.write_bytes(native.zkey_contribute(PUT.read_bytes(), name.encode() + b"\xff"))
    found = folder.verify(KEYS, APPS)
    assert found.contributors[-1].name == "<b>?[2J?Your contribution is in.\ufffd"
    assert "<b>?" not in found._repr_html_()
    assert "&lt;b&gt;?" in found._repr_html_()
    assert "\x1b" not in str(found)
    assert not any(line.startswith("Your") for line in str(found).splitlines())
    PUT.write_bytes(
        changed(PUT.read_bytes(), 10, lambda old: old.replace(old[-100:-90], bytes(10)))
    )
    with pytest.raises(CeremonyInvalid) as caught:
        folder.verify(KEYS, APPS)
    assert caught.value.contributor == found.contributors[-1].name
    assert str(caught.value).isprintable()


LEAF = st.sampled_from([None, 1, True, "", "put", "c" * 31, "C" * 32, "c" * 129, "grail-keys/0"])
FLAT = LEAF | st.lists(LEAF, max_size=2)
JSON = FLAT | st.dictionaries(st.sampled_from(["", "Jar"]), FLAT)
MANIFEST = Manifest("a" * 32, "b" * 128, {"Jar": ["put"]})


@given(st.sampled_from(["format", "id", "ptau", "apps", "more"]), JSON)
def test_a_manifest_is_read_exactly_or_refused(field, value):
    body = {**json.loads(MANIFEST.serialize()), field: value}
    try:
        read = Manifest.parse(json.dumps(body).encode())
    except DecodeError:
        return
    assert field == "apps"
    assert json.loads(read.serialize()) == body
    assert all(isinstance(name, str) for names in read.apps.values() for name in names)


def test_a_manifest_may_be_saved_on_windows_but_not_by_a_newer_version():
    text = MANIFEST.serialize().decode()
    assert Manifest.parse(text.replace("\n", "\r\n").encode("utf-8-sig")) == MANIFEST
    with pytest.raises(TooNew):
        Manifest.parse(text.replace("keys/1", "keys/2").encode())


def test_the_commands_of_the_page_run(monkeypatch):
    """With small circuits in place of the network's apps, which tests/nightly has."""
    monkeypatch.setattr(shipped, "compile_network_apps", lambda: APPS)
    shutil.rmtree(KEYS)
    shutil.copy("small.ptau", "powersOfTau28_hez_final_14.ptau")
    lines = re.findall(r"^    grail (keys .*)", PAGE, re.MULTILINE)
    *_, contributed, verified = [told(*shlex.split(line, comments=True)) for line in lines]
    assert verified["mine"]
    assert contributed["hash"] == verified["contributors"][-1]["hash"]
    assert contributed["hash"] in grail("keys", "verify", "keys").stdout
    PUT.write_bytes(PUT.read_bytes()[:-1])
    refused = grail("keys", "verify", "keys")
    assert (refused.returncode, refused.stdout) == (1, "")
    assert str(PUT) in refused.stderr


def test_the_page_lists_every_check():
    root = Path(folder.__file__).parents[4]
    sources = [
        *root.glob("native/src/zk/phase2/*.rs"),
        *root.glob("grail/contract/circuits/ceremony/*.py"),
    ]
    text = "".join(path.read_text() for path in [*sources, root / "grail/zk/phase2.py"])
    raised = set(re.findall(r'(?:CeremonyInvalid\(\s*|require\(.*, )"([A-Z]\w+)"', text))
    assert raised == set(re.findall(r"^\| ([A-Z]\w+) \|", CHECKS_PAGE, re.MULTILINE))
