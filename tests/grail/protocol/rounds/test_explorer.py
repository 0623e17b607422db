"""Every reachable state of small networks, on the real acceptors, and what each rule is for."""

from __future__ import annotations

import pytest
from exploration.guards import RULES, changed, found_without
from exploration.members import Members
from exploration.network import Network
from exploration.search import search
from explorer import LARGE, ONE, SMALL, explore
from fakes.simulator import proposal

from grail.errors import InvalidInput
from grail.protocol.rounds import memory
from grail.protocol.rounds.voting import Acceptor


def held(name):
    """A network without a state that must not be; a search that signs nothing shows nothing."""
    seen = explore(name)
    assert (seen.deadlocks, seen.violations) == (0, 0), seen.found
    assert seen.decisions, name
    return seen


@pytest.mark.parametrize("name", SMALL)
def test_S16_no_reachable_state_has_two_rivals_signed_and_each_can_be_finished(name):
    seen = held(name)
    assert seen.states > 400
    assert seen.covered == "all"


@pytest.mark.nightly
@pytest.mark.parametrize("name", [name for name in LARGE if name not in SMALL])
def test_S16_larger_networks_hold_too(name):
    held(name)


@pytest.mark.parametrize("rule", RULES)
def test_S16_F17_without_any_rule_something_goes_wrong(rule):
    """So a search can fail, and each rule is needed."""
    found = found_without(rule)
    assert found is not None
    assert RULES[rule].happens in found.what


def test_S33_no_two_rivals_are_signed_where_enclaves_forget_all_but_one_outpoint(monkeypatch):
    """One vote over b makes them forget what they promised and voted for over a."""
    monkeypatch.setattr(memory, "MAX_PLACES", 1)
    monkeypatch.setattr(memory.Memory, "check_room", lambda *_: None)
    seen = search(Network("room for one", 4, 3, {**ONE, "C": "b"}, [], liars=1))
    assert (seen.deadlocks, seen.violations) == (0, 0), seen.found
    assert seen.decisions


def test_S16_with_one_liar_more_than_allowed_two_rivals_are_signed():
    with pytest.raises(InvalidInput, match="expected 3q > 2n"):
        Members(3, 2, {"A": proposal("A")})
    seen = search(Network("2 of 4 lie", 4, 3, ONE, [], liars=2, live=False), first=True)
    assert [found.what for found in seen.found] == ["A and B are both signed"]


def test_a_rule_that_is_not_there_cannot_be_taken_out():
    with (
        pytest.raises(LookupError, match="0 times"),
        changed(Acceptor.lock, "no such words", ""),
    ):
        pass


def test_a_search_that_is_cut_short_says_what_it_covered():
    whole = search(Network("4 are good", 4, 3, ONE, []))
    assert whole.covered == "all"
    part = search(Network("4 are good", 4, 3, ONE, []), most=whole.states // 2)
    assert part.states == whole.states // 2
    assert part.covered.startswith("all within ")


def test_the_explorer_says_when_a_transaction_cannot_be_finished():
    with changed(
        Acceptor.promise, "self._check_open(opened, proposal)", "raise Refused('Busy', '')"
    ):
        seen = search(Network("nobody promises", 4, 3, ONE, []), first=True)
    assert [found.what for found in seen.found] == ["A cannot be finished"]
