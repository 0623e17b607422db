"""A large peg-out of 0.15.0 is finished if its first part's record is open, and else left alone."""

from unittest.mock import patch

import pytest
from released_networks import open_network
from scenarios.page_world import Served

from grail.errors import Unavailable
from grail.payments import recovery
from grail.payments.multipart.records import PARTS_SUFFIX
from grail.payments.session import Session
from grail.storage.store import SENT, UNFINISHED

RELEASE = "713775d"
PEGGED_IN = 62 * 97_968
FULL_PART = 20 * 97_968
UNITS = 4_000_000


def count_burned(net):
    return PEGGED_IN - net.existing("alice").balance(net.zkbtc)


@pytest.mark.parametrize(
    ("state", "units"),
    [
        ("peg-out, first part paid", UNITS),
        ("peg-out, first part unsigned", UNITS),
        ("peg-out, second part unsigned", UNITS),
        ("keyed peg-out, first part paid", UNITS),
        ("max peg-out, first part paid", PEGGED_IN),
    ],
)
def test_a_retry_pays_the_rest_to_the_same_payee(state, units):
    with open_network(RELEASE, state) as net:
        alice, bob = net.existing("alice"), net.existing("bob")
        other_sats = bob.balance("sats") - count_burned(net)
        [receipt] = alice.retry()
        assert (count_burned(net), receipt.units) == (units, units)
        assert units - receipt.fee <= bob.balance("sats") - other_sats <= units + receipt.fee
        assert (alice.retry(), net.session.store.list_names(UNFINISHED)) == ([], [])


def test_the_pending_list_has_both_amounts_and_cancel_drops_the_rest():
    with open_network(RELEASE, "peg-out, second part unsigned") as net, Served(net) as api:
        [call] = api.get("wallets/alice/pending")
        assert (int(call["paid_units"]), int(call["unsent_units"])) == (
            FULL_PART,
            UNITS - FULL_PART,
        )
        assert (
            f"{FULL_PART:,}"
            in api.post("cancel", wallet="alice", **call["cancel"])["already_paid"][0]
        )
        assert (net.existing("alice").retry(), count_burned(net)) == ([], FULL_PART)


@pytest.mark.parametrize("call", ["peg-out", "keyed peg-out", "max peg-out"])
def test_nothing_is_sent_unasked_if_the_first_part_was_closed(call):
    with open_network(RELEASE, f"{call}, first part closed by retry") as net:
        assert (net.existing("alice").retry(), count_burned(net)) == ([], FULL_PART)


def test_a_repeat_with_its_key_pays_the_rest_even_if_the_first_part_was_closed():
    with open_network(RELEASE, "keyed peg-out, first part closed by retry") as net:
        net.existing("alice").peg_out(UNITS, net.existing("bob"), once="leave")
        assert count_burned(net) == UNITS


def test_reading_the_first_parts_receipt_keeps_the_rest_pending():
    with open_network(RELEASE, "peg-out, first part paid") as net:
        alice = net.existing("alice")
        assert alice.earlier("peg-out")
        alice.peg_out(UNITS, net.existing("bob"))
        assert count_burned(net) == UNITS


def test_a_peg_out_whose_first_part_was_closed_is_not_called_paid():
    with open_network(RELEASE, "keyed peg-out, first part closed by retry") as net:
        with Served(net) as api:
            outcome = api.get("outcome", wallet="alice", key="leave")
        assert (outcome["state"], int(outcome["paid_units"])) == ("partly_paid", FULL_PART)
        [part] = net.existing("alice").earlier("peg-out", once="leave")
        assert f"{UNITS - FULL_PART:,}" in part.notice


def test_a_leftover_total_does_not_double_a_new_equal_peg_out():
    with open_network(RELEASE, "peg-out, first part closed by retry") as net:
        alice = net.existing("alice")
        with (
            patch.object(Session, "sign", side_effect=Unavailable("no answer")),
            pytest.raises(Unavailable),
        ):
            alice.peg_out(UNITS, net.existing("bob"))
        assert (len(alice.retry()), count_burned(net)) == (1, FULL_PART + UNITS)


def test_a_later_part_whose_own_record_was_closed_is_not_paid_again():
    """In 0.15.0, Retry in the web UI finished and closed one transaction, and kept the others."""
    with open_network(RELEASE, "peg-out, second part unsigned") as net:
        session = net.session
        net.existing("alice").balance()
        [second] = (txid for txid in session.outbox.pending if not session.ledger.is_live(txid))
        net.portal.call(recovery.finish_pending, session, second)
        net.mine(7)
        assert count_burned(net) == 2 * FULL_PART
        assert not any(name.endswith(PARTS_SUFFIX) for name in session.store.list_names(SENT))
        net.existing("alice").retry()
        assert count_burned(net) == UNITS
