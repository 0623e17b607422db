"""Cards, charters, invites, proposals and notices: their texts, and what makes them false."""

import textwrap
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scenarios.charter_world import OTHER_BUILD, card_of, charter_of, key_of, notice_of

from grail.codec import encode
from grail.errors import DecodeError, FoundingInvalid, GrailError, InvalidInput, TooLarge, TooNew
from grail.protocol.founding.card import Card, port_of
from grail.protocol.founding.charter import Invite
from grail.protocol.founding.proposal import Proposal
from grail.protocol.founding.text import MAX_TEXT
from grail.protocol.roster.state import RosterState

ANN, BOB = card_of("ann"), card_of("bob")


def rule(call):
    with pytest.raises(FoundingInvalid) as caught:
        call()
    return caught.value.rule


@pytest.mark.parametrize(
    "saved",
    ["{}\r\n", "\ufeff{}", '  "{}"\n', "<{}>", "`{}`"],
)
def test_a_text_is_read_as_mail_and_editors_leave_it(saved):
    wrapped = "\r\n".join(textwrap.wrap(ANN.text(), 72, break_on_hyphens=False))
    assert Card.from_text(saved.format(ANN.text())) == Card.from_text(saved.format(wrapped)) == ANN


@given(st.integers(0, len(ANN.text()) - 1), st.text(max_size=2), st.booleans())
def test_a_changed_text_is_refused_or_says_the_same(at, put, is_cut):
    text = ANN.text()
    try:
        read = Card.from_text(text[:at] + put + ("" if is_cut else text[at + 1 :]))
    except DecodeError:
        return
    assert read == ANN


def test_another_kind_a_newer_format_and_an_endless_text_are_refused_as_such():
    with pytest.raises(DecodeError):
        Invite.from_text(ANN.text())
    with pytest.raises(TooNew):
        Card.parse(encode(["grail/card/2", ANN.fields()]))
    with pytest.raises(TooLarge):
        Card.from_text("grail-card:" + "A" * MAX_TEXT)


def test_D6_a_file_with_a_secret_is_not_quoted():
    with pytest.raises(DecodeError) as caught:
        Card.from_text("5167" * 16)
    assert "5167" not in str(caught.value)


@pytest.mark.parametrize(
    "change",
    [
        {"url": "https://thief.invalid"},
        {"certificate": b"d"},
        {"build": OTHER_BUILD},
        {"name": "bob"},
    ],
)
def test_R19_a_card_that_was_changed_on_its_way_is_refused(change):
    assert rule(lambda: replace(ANN, **change)) == "CardForged"


@pytest.mark.parametrize(
    "url",
    [
        "http://a",
        "https://a/b",
        "https://a:0",
        "https://a:65536",
        "https://u:secret@a",
        "https://a\n",
        "https://a:٨",
    ],
)
def test_a_host_has_an_https_url_without_path_or_login(url):
    with pytest.raises(InvalidInput) as caught:
        port_of(url)
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    "twin", [card_of("ann", key="x"), card_of("cat", key="ann"), card_of("cat", url=ANN.url)]
)
def test_R19_a_charter_has_no_name_key_or_url_twice(twin):
    assert rule(lambda: charter_of(ANN, twin)) == "CardTwice"


def test_a_charter_fits_its_configuration():
    charter = charter_of(ANN, BOB)
    assert rule(lambda: replace(charter, cards=(ANN,))) == "CharterInvalid"
    assert rule(lambda: replace(charter, bundles=charter.bundles[::-1])) == "CharterInvalid"
    hidden = replace(charter.attesting, images=tuple(sorted([ANN.build, OTHER_BUILD])))
    assert rule(lambda: charter_of(ANN, BOB, attesting=hidden)) == "BuildWrong"


def test_R19_a_proposal_has_the_cards_of_its_new_seats():
    old, new = ANN.seat(key_of("1").public), BOB.seat(key_of("2").public)
    last = RosterState(0, (old,), 1, key_of("g").public, (ANN.build,))
    proposed = replace(last, epoch=1, seats=tuple(sorted([old, new])), quorum=2)
    assert Proposal(bytes(32), last, proposed, (BOB,)).joining == (new,)
    for cards in ((), (card_of("cat"),), (BOB, card_of("cat"))):
        assert rule(lambda cards=cards: Proposal(bytes(32), last, proposed, cards)) == "CardSwapped"


def test_R20_a_notice_needs_both_signatures_and_counts_for_one_charter_and_network():
    charter, enclave = charter_of(ANN, BOB), key_of("enclave")
    good, ids = notice_of(charter, ANN, enclave), (charter.digest, charter.policy.network.id)
    good.check(*ids)
    stolen = replace(good, vouch=notice_of(charter, ANN, key_of("other")).vouch)
    for forged in (replace(good, serial=2), stolen, notice_of(charter, ANN, enclave, key="bob")):
        assert rule(lambda forged=forged: forged.check(*ids)) == "NoticeForged"
    assert rule(lambda: good.check(charter.digest, bytes(32))) == "NoticeForged"
    assert rule(lambda: good.check(bytes(32), ids[1])) == "CharterDiffers"
    assert rule(lambda: replace(good, card=BOB).check(*ids)) == "CardSwapped"


@given(st.data())
def test_any_fields_give_a_card_or_a_typed_error(data):
    values = st.none() | st.integers(0, 9) | st.binary(max_size=64) | st.text(max_size=9)
    fields = ANN.fields()
    fields[data.draw(st.integers(0, len(fields) - 1))] = data.draw(values | st.lists(values))
    try:
        read = Card.parse(encode(["grail/card/1", fields]))
    except GrailError:
        return
    assert read == ANN
