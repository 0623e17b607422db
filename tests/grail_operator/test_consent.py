"""What a founder checks before he runs a charter, and how his files are read."""

from dataclasses import replace
from types import SimpleNamespace

import anyio
import pytest
from scenarios.charter_world import OTHER_BUILD, card_of, charter_of, folder_of

from grail.errors import DecodeError, FoundingInvalid, InvalidInput, TooNew
from grail.protocol.attestation.root import AWS_ROOT
from grail.protocol.founding.card import Card
from grail_operator import consent, document_files, emulated, runner
from grail_operator.chartering import CharterShown, FounderInputs
from grail_operator.folder import OperatorFolder
from grail_operator.initialization import resolve_listen_address

ANN, BOB, CAT = CARDS = card_of("ann"), card_of("bob"), card_of("cat")


def refusal(charter, cards=CARDS, builds=()):
    with pytest.raises(FoundingInvalid) as caught:
        consent.check_charter_for_founder(charter, ANN, cards, builds)
    return caught.value


def test_R19_a_swapped_card_is_refused_whoever_it_is():
    consent.check_charter_for_founder(charter_of(*CARDS), ANN, [BOB, CAT], ())
    impostor = card_of("cat", key="thief")
    error = refusal(charter_of(ANN, BOB, impostor))
    assert error.rule == "CardSwapped"
    assert impostor.fingerprint in error.got
    assert CAT.fingerprint in error.expected
    own = card_of("ann", key="thief")  # even if the file of his own card was swapped too
    assert refusal(charter_of(own, BOB, CAT), [own, BOB, CAT]).rule == "CardSwapped"


def test_R19_a_charter_has_exactly_the_cards_that_the_founder_was_given():
    assert refusal(charter_of(ANN, BOB)).rule == "CardMissing"
    assert refusal(charter_of(BOB, CAT)).rule == "CardMissing"
    with pytest.raises(InvalidInput):
        consent.check_charter_for_founder(charter_of(*CARDS, card_of("dan")), ANN, CARDS, ())


def test_R21_another_build_is_refused_until_the_operator_names_it():
    cards = ANN, BOB, card_of("cat", build=OTHER_BUILD)
    charter, digits = charter_of(*cards), consent.format_build_id(OTHER_BUILD)
    error = refusal(charter, cards)
    assert (error.rule, error.got) == ("BuildWrong", digits)
    assert refusal(charter, cards, ["f" * consent.BUILD_ID_DIGITS]).rule == "BuildWrong"
    for too_few in ("", digits[:-1]):
        with pytest.raises(InvalidInput):
            consent.check_charter_for_founder(charter, ANN, cards, [too_few])
    consent.check_charter_for_founder(charter, ANN, cards, [digits.upper()])


def test_R21_a_charter_with_other_limits_is_refused():
    usual = charter_of(*CARDS).policy
    for change in (
        {"max_fee": 21 * 10**14},
        {"single_party": False},
        {"max_unconfirmed": 64},
        {"network": replace(usual.network, staleness=10**6)},
        {"network": replace(usual.network, chain=replace(usual.network.chain, hrp="bc"))},
        {"attesting": replace(usual.attesting, churn=0)},
    ):
        assert refusal(charter_of(*CARDS, **change)).rule == "CharterInvalid"


@pytest.mark.parametrize("limit", [5, 63])
def test_founders_see_and_accept_another_limit_of_unconfirmed_calls(limit):
    charter = charter_of(*CARDS, max_unconfirmed=limit)
    consent.check_charter_for_founder(charter, ANN, CARDS, ())
    assert f"at most {limit}" in str(CharterShown(charter))
    assert CharterShown(charter).as_dict()["max_unconfirmed"] == limit


def emulated_charter(**changes):
    authority, root = emulated.generate_authority()
    terms = replace(charter_of(*CARDS).attesting, root=root)
    return replace(charter_of(*CARDS, attesting=terms, **changes), authority=authority)


def test_R21_emulated_hardware_and_nitro_do_not_mix():
    charter = emulated_charter()
    nitro = charter_of(*CARDS, attesting=replace(charter.attesting, root=AWS_ROOT))
    emulated.load_authority(charter)
    consent.check_nitro_root(nitro)
    for check, wrong in (
        (consent.check_nitro_root, charter),
        (consent.check_nitro_root, replace(charter, authority=b"")),
        (emulated.load_authority, nitro),
        (emulated.load_authority, replace(nitro, authority=charter.authority)),
        (emulated.load_authority, replace(charter, authority=b"[]")),
    ):
        with pytest.raises(FoundingInvalid) as caught:
            check(wrong)
        assert caught.value.rule == "RootWrong"


@pytest.mark.parametrize(("lacks", "rule"), [("mine", "NotContributed"), ("hermez", "PtauUnknown")])
def test_Z9_a_founder_accepts_keys_that_others_can_forge_only_if_he_says_so(lacks, rule):
    keys = SimpleNamespace(contributors=(), **{"mine": True, "hermez": True, lacks: False})
    consent.check_ceremony(keys, trusts_keys=lacks == "mine", trusts_ptau=lacks == "hermez")
    with pytest.raises(FoundingInvalid) as caught:
        consent.check_ceremony(keys, trusts_keys=lacks != "mine", trusts_ptau=lacks != "hermez")
    assert caught.value.rule == rule


def prepare(folder, charter=None, cards=CARDS, **more):
    start = runner.RunOptions(charter, FounderInputs(cards), **more)
    return anyio.run(runner.accept_charter, folder, start, print)


def test_a_charter_is_stored_only_after_its_checks_and_is_not_replaced_by_another(tmp_path):
    folder, charter = folder_of(tmp_path, "ann"), emulated_charter()
    before = sorted(folder.path.iterdir())
    with pytest.raises(FoundingInvalid):
        prepare(folder, charter, [BOB, card_of("cat", key="other")])
    assert sorted(folder.path.iterdir()) == before
    assert prepare(folder, charter) == prepare(folder, charter, ()) == prepare(folder) == charter
    with pytest.raises(InvalidInput):
        prepare(folder, emulated_charter())
    assert folder.read_charter() == charter


def test_R21_a_charter_with_other_keys_for_the_token_is_refused(tmp_path):
    charter = emulated_charter()
    swapped = replace(charter, bundles=(charter.bundles[0], charter.bundles[2], charter.bundles[2]))
    with pytest.raises(FoundingInvalid) as caught:
        prepare(folder_of(tmp_path, "ann"), swapped)
    assert caught.value.rule == "KeysSwapped"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_card_is_read_as_any_shell_saves_it(tmp_path, encoding):
    (tmp_path / "card").write_text(f"{ANN.text()}\r\n", encoding)
    assert (
        document_files.read_document(Card, tmp_path / "card")
        == document_files.read_document(Card, ANN.text())
        == ANN
    )


def test_an_empty_file_from_a_failed_command_is_named(tmp_path):
    (tmp_path / "bob.card").touch()
    with pytest.raises(DecodeError, match=r"bob\.card"):
        document_files.read_document(Card, tmp_path / "bob.card")


@pytest.mark.parametrize(
    ("url", "listen", "expected"),
    [
        ("https://localhost:7", None, ("127.0.0.1", 7)),
        ("https://ann.invalid", None, ("0.0.0.0", 443)),
        ("https://[2001:db8::1]:7", "8", ("::", 8)),
        ("https://ann.invalid", "[::1]:8", ("::1", 8)),
    ],
)
def test_D4_a_host_listens_beyond_its_machine_only_if_its_url_is_there(url, listen, expected):
    assert resolve_listen_address(url, listen) == expected


def test_one_process_runs_a_folder_and_a_newer_folder_is_left_alone(tmp_path, monkeypatch):
    folder = folder_of(tmp_path, "ann")
    monkeypatch.setattr("grail_operator.folder.LOCK_SECONDS", 0)
    with folder.hold_lock():
        assert folder.is_locked()
        with pytest.raises(InvalidInput), folder.hold_lock():
            pass
    assert not folder.is_locked()
    folder.save_json("operator.json", {"format": 2})
    with pytest.raises(TooNew):
        OperatorFolder.open(folder.path)
