"""Names of tokens: given on this machine only, never mistaken for another token."""

from __future__ import annotations

import random
from pathlib import Path

import pytest
from harness.call_counts import count_calls
from hypothesis import given
from hypothesis import strategies as st

from grail.errors import DecodeError, InvalidInput
from grail.protocol.charms.app import App, Contract
from grail.storage.store import DiskStore, MemoryStore
from grail.user_input.name_checks import fold_lookalikes
from grail.wallet import class_names
from grail.wallet.account import check_name
from grail.wallet.names import Labels

ZKBTC = Contract(b"\x01" * 32, b"\x02" * 32).token
TOKEN = Contract(b"\x03" * 32, b"\x02" * 32).token
# the same first bytes as zkBTC: what a cheat would choose who hopes for shortened names
LOOKALIKE = Contract(b"\x01" * 31 + b"\x02", b"\x02" * 32).token


@pytest.fixture
def labels(tmp_path: Path) -> Labels:
    return Labels(DiskStore.open(tmp_path), ZKBTC)


def test_names_are_kept_for_the_next_time(labels: Labels, tmp_path: Path) -> None:
    labels.give("TOK", TOKEN)
    again = Labels(DiskStore.open(tmp_path), ZKBTC)
    assert again.resolve_app("tok") == TOKEN
    assert again.format_token(TOKEN) == "TOK"
    assert again.format_token(TOKEN.contract.nft) == "n of TOK"
    assert again.resolve_app("zkbtc") == ZKBTC


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_that_an_editor_saved_is_read(labels: Labels, tmp_path: Path, encoding: str) -> None:
    labels.give("TOK", TOKEN)
    file = tmp_path / "labels.json"
    file.write_text(file.read_text().replace("\n", "\r\n"), encoding=encoding)
    assert Labels(DiskStore.open(tmp_path), ZKBTC).resolve_app("TOK") == TOKEN


def test_a_name_that_another_program_gave_is_known(labels: Labels, tmp_path: Path) -> None:
    Labels(DiskStore.open(tmp_path), ZKBTC).give("TOK", TOKEN)
    assert labels.resolve_app("TOK") == TOKEN


def test_two_programs_keep_each_others_names(labels: Labels, tmp_path: Path) -> None:
    beside = Labels(DiskStore.open(tmp_path), ZKBTC)
    beside.give("GOLD", LOOKALIKE)
    labels.give("TOK", TOKEN)
    again = Labels(DiskStore.open(tmp_path), ZKBTC)
    assert (again.resolve_app("GOLD"), again.resolve_app("TOK")) == (LOOKALIKE, TOKEN)


@pytest.mark.parametrize("text", ["", "{", "[]", "7", '{"TOK": 7}', '{"TOK": "t/x"}'])
def test_a_damaged_file_is_a_typed_error(tmp_path: Path, text: str) -> None:
    (tmp_path / "labels.json").write_text(text)
    with pytest.raises(DecodeError, match=r"labels\.json: not a list of names"):
        Labels(DiskStore.open(tmp_path), ZKBTC)


def test_names_given_since_are_unknown_in_a_store_that_went_back() -> None:
    store = MemoryStore()
    labels = Labels(store, ZKBTC)
    before = store.copy()
    labels.give("TOK", TOKEN)
    store.restore(before)
    labels.read()
    assert labels.format_token(TOKEN) == str(TOKEN)
    assert labels.resolve_app("zkBTC") == ZKBTC


def test_token_without_a_name_is_shown_whole(labels: Labels) -> None:
    assert labels.format_token(LOOKALIKE) == str(LOOKALIKE)
    assert labels.resolve_app(str(LOOKALIKE)) == LOOKALIKE


@pytest.mark.parametrize("name", ["zkBTC", "ZKBTC", "<b>", "", "x" * 17, "a b", "../x"])
def test_names_that_mislead_are_refused(labels: Labels, name: str) -> None:
    with pytest.raises(InvalidInput):
        labels.give(name, TOKEN)


def test_taken_name_is_refused(labels: Labels) -> None:
    labels.give("TOK", TOKEN)
    with pytest.raises(InvalidInput, match="means another"):
        labels.give("TOK", LOOKALIKE)
    with pytest.raises(InvalidInput, match="means another"):
        labels.give("tok", LOOKALIKE)


def test_unknown_name_says_what_is_known(labels: Labels) -> None:
    with pytest.raises(InvalidInput) as caught:
        labels.resolve_app("GOLD")
    assert "zkBTC" in caught.value.hint


def test_app_is_found_by_its_tag(labels: Labels) -> None:
    other = App("n", ZKBTC.identity, ZKBTC.vk)
    assert labels.format_token(other) == "n of zkBTC"


def test_unknown_pool_is_called_a_pool(labels: Labels) -> None:
    with pytest.raises(InvalidInput, match="no pool is called 'GOLD'"):
        labels.resolve_app("GOLD", "pool")


def test_text_with_apps_and_contracts_gets_their_names(labels: Labels) -> None:
    labels.give("TOK", TOKEN)
    assert labels.replace_ids_with_names(f"got 5 units of {TOKEN}") == "got 5 TOK"
    text = f"got 5 units of {ZKBTC}, no state of {TOKEN.contract.nft}, not {LOOKALIKE}"
    assert (
        labels.replace_ids_with_names(text)
        == f"got 5 sats of zkBTC, no state of n/TOK, not {LOOKALIKE}"
    )


def test_no_token_is_called_sats(labels: Labels) -> None:
    """A balance would show its units for bitcoin."""
    for name in ("sats", "SATS"):
        with pytest.raises(InvalidInput, match="'sats' is bitcoin"):
            labels.give(name, TOKEN)


def test_a_letter_of_another_alphabet_is_named(labels: Labels) -> None:
    """Nobody sees that it is no Latin one."""
    letter = r"'\\u0430' is CYRILLIC SMALL LETTER A"
    with pytest.raises(InvalidInput, match=letter):
        labels.give("M\u0430RKET", TOKEN)
    with pytest.raises(InvalidInput, match=letter):
        check_name("\u0430lice")
    with pytest.raises(InvalidInput, match="ZERO WIDTH SPACE"):
        labels.give("TO\u200bK", TOKEN)


def test_names_that_look_alike_are_found(labels: Labels) -> None:
    labels.give("TOKO", TOKEN)
    assert labels.alike("tok0") == "TOKO"
    assert labels.alike("toko") == labels.alike("TOK") == ""


def _numbered(number: int, tag: str = "t") -> App:
    return App(tag, bytes([number]) * 32, bytes(32))


def test_showing_a_name_compares_no_other_apps(monkeypatch: pytest.MonkeyPatch) -> None:
    labels, compared, equal = Labels(MemoryStore(), ZKBTC), list[App](), App.__eq__
    for number in range(50):
        labels.give(f"T{number}", _numbered(number))
    monkeypatch.setattr(App, "__eq__", lambda a, b: compared.append(a) or equal(a, b))
    assert labels.format_token(_numbered(49)) == "T49"
    assert len(compared) <= 2


@pytest.mark.parametrize("seed", range(10))
def test_an_app_is_shown_by_the_first_name_that_fits(seed: int) -> None:
    """Names are given, passed on and given by another program. A scan of the names must agree."""
    dice, store = random.Random(seed), MemoryStore()
    labels, apps = Labels(store, ZKBTC), [_numbered(n, tag) for n in range(4) for tag in "tn"]

    def scanned(app: App) -> str:
        for name in labels.names:
            if labels.resolve_app(name) == app:
                return name
            if labels.resolve_app(name) == app.contract.token:
                return f"{app.tag} of {name}"
        return str(app)

    for number in range(20):
        step = dice.randrange(3)
        if step == 0 and labels.names[1:]:
            labels.pass_on(dice.choice(labels.names[1:]))
        elif step == 1:
            Labels(store, ZKBTC).give(f"T{number}", dice.choice(apps))
            labels.read()
        else:
            labels.give(f"T{number}", dice.choice(apps))
        assert [labels.format_token(app) for app in apps] == [scanned(app) for app in apps]


def test_the_file_is_parsed_only_after_another_program_changed_it(
    labels: Labels, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    other, parsed, parse = Labels(DiskStore.open(tmp_path), ZKBTC), list[str](), App.from_text
    monkeypatch.setattr(App, "from_text", lambda text: parsed.append(text) or parse(text))
    for name in ("A", "B", "C"):
        assert labels.find_name_holder(name) is None
        labels.give(name, TOKEN)
    assert parsed == []
    other.give("D", LOOKALIKE)
    assert labels.find_name_holder("d") == ("D", LOOKALIKE)


def calls_to_name_one_more(known: int) -> int:
    """The number of Python calls to check and give a name, if so many names exist."""
    labels = Labels(MemoryStore(), ZKBTC)
    apps = [Contract(number.to_bytes(32), b"\x02" * 32).token for number in range(known + 1)]
    for number, app in enumerate(apps[1:]):
        labels.give(f"T{number}", app)
    with count_calls() as calls:
        labels.alike("NEW")
        labels.give("NEW", apps[0])
    return calls.total()


def test_naming_an_app_does_no_work_for_each_earlier_name() -> None:
    assert calls_to_name_one_more(100) == calls_to_name_one_more(10)


@given(
    st.lists(st.tuples(st.text("oO0l1", min_size=1, max_size=2), st.integers(0, 3), st.booleans()))
)
def test_names_given_one_by_one_are_known_as_if_read_from_the_file(steps) -> None:
    labels = Labels(MemoryStore(), ZKBTC)
    apps = [TOKEN, TOKEN.contract.nft, LOOKALIKE, ZKBTC]
    for name, number, free in steps:
        taken = labels.find_name_holder(name)
        if taken is None or taken[1] == apps[number]:
            labels.give(name, apps[number])
        elif free:
            labels.pass_on(taken[0])
    read = Labels(labels.store, ZKBTC)
    # Further names of zkBTC are not stored.
    assert read.names == ("zkBTC", *(n for n in labels.names if labels.resolve_app(n) != ZKBTC))
    assert [read.format_token(app) for app in apps] == [labels.format_token(app) for app in apps]
    for name, _number, _free in steps:
        similar = [each for each in labels.names if fold_lookalikes(each) == fold_lookalikes(name)]
        assert list(labels.resembling(name)) == similar


def test_an_unknown_name_leads_to_the_teachers_new_one():
    store = MemoryStore()
    labels = Labels(store, App("t", bytes(32), bytes(32)))
    store.write(class_names.FILE, class_names.ClassNames({}, {}).serialize())
    labels.read_class()
    newest = class_names.ClassNames({}, {"POOL@teacher": App("t", b"1" * 32, bytes(32))})
    labels.fetch_class = lambda: store.write(class_names.FILE, newest.serialize())
    with pytest.raises(InvalidInput) as caught:
        labels.resolve_contract("POOL")
    assert caught.value.hint.startswith("did you mean POOL@teacher?")
