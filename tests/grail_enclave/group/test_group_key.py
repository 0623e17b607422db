"""How enclaves make one key and pass it on: whoever lies is named, and nothing is spoiled."""

from __future__ import annotations

from dataclasses import replace

import pytest

from grail.crypto.frost import GroupKey
from grail.crypto.schnorr import KeyPair
from grail.errors import Refused
from grail.protocol.requests.key_frames import Dealt, KeyTerms, SignedFirst
from grail_enclave.group.group_key import GroupKeys
from grail_enclave.state.records import Records

PAIRS = sorted((KeyPair(bytes([5, n]) * 16) for n in range(1, 6)), key=lambda pair: pair.public)
NOW = KeyTerms(tuple(pair.public for pair in PAIRS[:3]), 2)
NEXT = KeyTerms(tuple(pair.public for pair in PAIRS[1:]), 3)


def members(pairs: list[KeyPair]) -> list[GroupKeys]:
    """Operators who have no key yet."""
    return [GroupKeys(pair, b"network", b"configuration") for pair in pairs]


def made() -> list[GroupKeys]:
    """Three who hold a key, two of whom sign."""
    group = members(PAIRS[:3])
    firsts = [each.begin(NOW) for each in group]
    packets = [each.deal(firsts) for each in group]
    for seat, each in enumerate(group):
        each.finish([dealt[seat] for dealt in packets])
    return group


def own_key(pair: KeyPair) -> GroupKeys:
    """One who made a key alone, as any host can have a fresh enclave do."""
    alone = GroupKeys(pair, b"network", b"configuration")
    alone.deal([alone.begin(KeyTerms((pair.public,), 1))])
    alone.finish([b""])
    return alone


def invalid(exc: pytest.ExceptionInfo[Refused]) -> str:
    """What a refusal of a key's message says."""
    assert exc.value.rule == "KeyInvalid"
    return f"got {exc.value.got}, expected {exc.value.expected}"


def test_F7_F9_what_a_member_did_not_sign_is_refused_by_its_name() -> None:
    """The host puts a message of its own in the place of another member's."""
    group = members(PAIRS[:3])
    firsts = [each.begin(NOW) for each in group]
    hosts = members(PAIRS[:3])[1].begin(NOW)
    firsts[1] = SignedFirst(hosts.first, firsts[1].signature)
    with pytest.raises(Refused) as exc:
        group[0].deal(firsts)
    assert str(NOW.keys[1]) in invalid(exc)


def test_F9_what_was_dealt_to_another_is_no_share() -> None:
    """Packets that the host swaps or changes end the ceremony, and no share is kept."""
    group = members(PAIRS[:3])
    firsts = [each.begin(NOW) for each in group]
    packets = [each.deal(firsts) for each in group]
    with pytest.raises(Refused) as exc:
        group[0].finish([packets[0][0], packets[1][2], packets[2][0]])
    invalid(exc)
    assert group[0].share(NOW) is None


def test_F13_a_member_that_tells_two_things_gets_nobody_else_blamed() -> None:
    """It signs two first messages, and shows each to one of the others."""
    one, two = members(PAIRS[:1] * 2)
    second, third = members(PAIRS[1:3])
    firsts = [one.begin(NOW), second.begin(NOW), third.begin(NOW)]
    second.deal(firsts)
    packets = third.deal([two.begin(NOW), *firsts[1:]])
    with pytest.raises(Refused) as exc:
        second.finish([one.deal(firsts)[1], b"", packets[1]])
    said = invalid(exc)
    assert "first messages" in said
    assert not any(str(key) in said or f"seat {n}" in said for n, key in enumerate(NOW.keys, 1))


def test_F11_each_beginning_deals_fresh_secrets() -> None:
    """Whoever asks for the first step again learns nothing about the secrets of before."""
    (member,) = members(PAIRS[:1])
    assert member.begin(NOW).first != member.begin(NOW).first


def test_steps_out_of_order_are_refused() -> None:
    (member,) = members(PAIRS[:1])
    with pytest.raises(Refused) as exc:
        member.finish([b""] * 3)
    assert "key/begin, key/deal, key/finish" in invalid(exc)


class Handover:
    """The key of three goes on to four, two of whom had it."""

    def __init__(self) -> None:
        self.before = made()
        self.after = [*self.before[1:], *members(PAIRS[3:])]
        ((self.group, _),) = self.before[0].confirm_shares(NOW, 0)
        for each in (*self.before, *self.after):
            each.set_group_key(self.group.key)
        self.firsts = [each.join(NEXT, self.group) for each in self.after]
        self.dealt = [
            each.pass_on(self.group, NEXT, self.firsts, NEXT.keys) for each in self.before
        ]

    def taken(self, dealt: list[Dealt]) -> list[tuple[GroupKey, bytes]]:
        """Everybody takes what these dealt."""
        return [each.take(NOW, self.firsts, dealt, 1) for each in self.after]


def test_F17_the_key_stays_and_the_old_shares_go_last() -> None:
    """They are deleted on the word of every new member, and not before."""
    one = Handover()
    words = one.taken(one.dealt[:2])
    (group,) = {group for group, _ in words}
    assert (group.key, group.quorum) == (one.group.key, 3)
    signatures = [signature for _, signature in words]
    with pytest.raises(Refused) as exc:
        one.before[1].forget([NOW, NEXT], group, signatures[:-1])
    assert "signatures of 3 members" in invalid(exc)
    with pytest.raises(Refused) as exc:
        one.before[1].forget([NOW, NEXT], group, [*signatures[:-1], signatures[0]])
    assert str(NEXT.keys[-1]) in invalid(exc)
    assert one.before[1].share(NOW) is not None
    for each in one.before:
        each.forget([NOW, NEXT], group, signatures)
        assert each.share(NOW) is None
    assert one.before[0].share(NEXT) is None
    assert one.before[1].share(NEXT) is not None


def test_F16_a_share_of_a_roster_that_was_not_seen_yet_stays() -> None:
    """The words of the roster before arrive late, at a member that has a newer share already."""
    one = Handover()
    one.taken(one.dealt[:2])
    words = [signature for each in one.before for _, signature in each.confirm_shares(NOW, 0)]
    for each in one.after[:2]:
        each.forget([NOW], one.group, words)
        assert each.share(NOW) is not None
        assert each.share(NEXT) is not None


def test_F16_the_word_of_an_earlier_epoch_deletes_nothing() -> None:
    """The same members follow again, when their shares of then are long deleted."""
    one = Handover()
    one.taken(one.dealt[:2])
    words = [signature for each in one.before for _, signature in each.confirm_shares(NOW, 0)]
    for each in one.after:
        with pytest.raises(Refused) as exc:
            each.forget([NOW, NEXT, NOW], one.group, words)
        assert "signatures of 0 members" in invalid(exc)
        assert each.share(NEXT) is not None


def test_F16_what_a_share_was_sealed_to_goes_with_it() -> None:
    """Else whoever kept the messages, and reads an enclave's memory later, has the share again."""
    one = Handover()
    one.taken(one.dealt[:2])
    words = [signature for each in one.before for _, signature in each.confirm_shares(NOW, 1)]
    for each in one.after:
        assert each._joining
        each.forget([NEXT, NOW], one.group, words)
        assert not each._joining


def test_F17_a_key_that_is_settled_is_the_only_one() -> None:
    """A host makes a key of its own and has it passed on: nobody joins, deals, takes or forgets."""
    one = Handover()
    other = own_key(PAIRS[0])
    ((group, _),) = other.confirm_shares(KeyTerms((PAIRS[0].public,), 1), 0)
    words = [b""] * len(NEXT.keys)
    for each in one.before[1:]:
        for act in (
            lambda each=each: each.join(NEXT, group),
            lambda each=each: each.pass_on(group, NEXT, one.firsts, NEXT.keys),
            lambda each=each: each.require_confirmations(NEXT, 1, group, words, 0),
            lambda each=each: each.forget([NOW, NEXT], group, words),
        ):
            with pytest.raises(Refused) as exc:
                act()
            assert str(one.group.key) in invalid(exc)
        for begin in (each.begin, each.deal, each.finish):
            with pytest.raises(Refused, match="RosterFixed"):
                begin(NOW)  # type: ignore[operator]
        assert each.share(NOW) is not None


def test_F17_a_key_is_settled_over_a_restart() -> None:
    """Before the chain is shown again a host has a moment in which to make another one."""
    records = Records()
    first = GroupKeys(PAIRS[0], b"network", b"configuration", records)
    first.set_group_key(PAIRS[1].public)
    again = GroupKeys(PAIRS[0], b"network", b"configuration", Records(dict(records.items())))
    with pytest.raises(Refused, match="RosterFixed"):
        again.begin(NOW)


def test_F17_one_member_cannot_deal_the_key_as_if_it_were_a_quorum() -> None:
    """It names the right key, in a group of quorum 1 that never was: its part alone would do."""
    liar, receivers = own_key(PAIRS[0]), members(PAIRS[1:])
    ((group, _),) = liar.confirm_shares(KeyTerms((PAIRS[0].public,), 1), 0)
    for each in (liar, *receivers):
        each.set_group_key(group.key)
    firsts = [each.join(NEXT, group) for each in receivers]
    dealt = [liar.pass_on(group, NEXT, firsts, NEXT.keys)]
    for each in receivers:
        for act in (each.check, lambda *given, each=each: each.take(*given, 1)):
            with pytest.raises(Refused) as exc:
                act(NOW, firsts, dealt)
            assert "a dealing for 1 of 1 members, expected one for" in invalid(exc)
        assert each.share(NEXT) is None


def test_F17_a_dealer_who_deals_something_else_is_refused_by_its_name() -> None:
    """Shares of another key, and those that another member signed."""
    one, other = Handover(), Handover()
    false = [replace(one.dealt[0], dealt=other.dealt[0].dealt), one.dealt[1]]
    with pytest.raises(Refused) as exc:
        one.taken(false)
    assert str(NOW.keys[0]) in invalid(exc)
    assert one.after[-1].share(NEXT) is None
    assert one.before[0].share(NOW) is not None
    assert one.taken(one.dealt[:2])
