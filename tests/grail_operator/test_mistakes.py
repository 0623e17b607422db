"""An operator's mistakes lose neither his share of the key nor his sats, and his status is true."""

from dataclasses import replace
from types import SimpleNamespace

import anyio
import pytest
from scenarios.charter_world import card_of, charter_of, folder_of, key_of, notice_of

import grail
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import REGTEST
from grail.connection.invites import NO_SPARE_WARNING
from grail.errors import InsufficientFunds, InvalidInput, Unavailable
from grail.protocol.founding.proposal import Proposal
from grail.protocol.roster.shown import RosterShown, Sight
from grail.protocol.roster.state import RosterState
from grail.storage.private_files import ensure_private_folder
from grail.wallet.account import Account
from grail_host.runtime.certificate import generate_tls_identity
from grail_operator import changes, emulated, initialization, runner, store_reset, wallet
from grail_operator.board import Board, Known
from grail_operator.chartering import CharterShown
from grail_operator.folder import HostErrorReport, Trouble
from grail_operator.status import StatusFacts, determine_stage

OLD, NEW = ("ann", "bob", "cat"), ("bob", "cat", "eve")
NODE = "http://127.0.0.1:1", "cookie"


@pytest.fixture(scope="module")
def charter():
    return replace(charter_of(*map(card_of, OLD)), authority=b"emulated")


def enclave(name):
    return key_of(f"enclave of {name}")


def keys(names):
    return tuple(sorted(enclave(name).public for name in names))


def board_of(charter, names, epoch=None, **said):
    """The first one's board, on which all have said the same."""
    signed = (notice_of(charter, card_of(name), enclave(name)) for name in names)
    own, *others = (replace(n, statement=replace(n.statement, **said)) for n in signed)
    return Board(charter, own.card, Known(epoch, own=own, others=tuple(others)))


def rosters(*members):
    group = key_of("group").public
    return [Roster(epoch, keys(names), 3, group) for epoch, names in enumerate(members)]


def proposal_of(charter):
    last, proposed = (
        RosterState(
            epoch,
            tuple(sorted(card_of(name).seat(enclave(name).public) for name in names)),
            3,
            key_of("group").public,
            charter.attesting.images,
        )
        for epoch, names in enumerate((OLD, NEW))
    )
    return Proposal(charter.digest, last, proposed, (card_of("eve"),))


def test_afresh_is_refused_until_who_left_has_handed_over(charter):
    both, everybody = rosters(OLD, NEW), (*OLD, "eve")
    done = board_of(charter, everybody, 1, settled=1)
    store_reset.check_share_not_needed(done, both, 2)
    for board, final in ((board_of(charter, everybody, 1), 2), (done, 1)):
        with pytest.raises(InvalidInput):
            store_reset.check_share_not_needed(board, both, final)


def test_afresh_does_not_believe_a_node_that_is_behind(charter):
    store_reset.check_share_not_needed(board_of(charter, ["eve"], 0), rosters(OLD), 1)
    with pytest.raises(InvalidInput):
        store_reset.check_share_not_needed(board_of(charter, ["eve"], 1), rosters(OLD), 1)


def test_afresh_leaves_the_store_of_an_operator_who_deleted_his_board(charter, tmp_path):
    folder = folder_of(tmp_path, "ann", charter)
    store = ensure_private_folder(folder / emulated.STATE_FOLDERS[0])
    with pytest.raises(InvalidInput):
        anyio.run(lambda: store_reset.reset_enclave_store(folder, NODE, keeps_charter=True))
    assert store.exists()


def test_afresh_is_refused_while_a_roster_with_this_key_can_be_published(charter):
    founder = board_of(charter, OLD, keys=keys(OLD), signature=bytes(64), founded=True)
    proposal = proposal_of(charter)
    newcomer = board_of(charter, ("eve", *OLD), 0, agreed=proposal.proposed.digest)
    for board in (founder, replace(newcomer, proposal=proposal)):
        with pytest.raises(InvalidInput):
            store_reset.check_no_pending_seat(board)
    lost = notice_of(charter, card_of("cat"), enclave("an empty store"), 2)
    others = founder.state.others[0], lost
    store_reset.check_no_pending_seat(replace(founder, state=replace(founder.state, others=others)))


def test_a_stopped_operator_does_not_publish_what_he_last_heard(charter, tmp_path, monkeypatch):
    monkeypatch.setattr(Board, "load", lambda _: pytest.fail("the board may be outdated"))
    with pytest.raises(Unavailable):
        anyio.run(changes.publish_agreed_roster, folder_of(tmp_path, "ann", charter))


@pytest.mark.parametrize("lost", ["card", "operator.json"])
def test_init_restores_a_lost_file_and_replaces_no_key_or_image(tmp_path, monkeypatch, lost):
    async def no_node(*_):
        return None, None

    images = [card_of("ann").build]  # a second image cannot be made
    monkeypatch.setattr(initialization, "_check_node_and_save_login", no_node)
    monkeypatch.setattr(emulated, "make_image", lambda _: images.pop())
    folder = folder_of(tmp_path, "ann")
    (folder / "card").unlink()
    options = initialization.InitOptions("ann", "https://ann.invalid", NODE[0], listen="9443")
    card, _ = anyio.run(initialization.init_operator, folder, options)
    folder.save_document(replace(charter_of(card, card_of("bob")), authority=b"emulated"))
    before = {path: path.read_bytes() for path in folder.path.iterdir()}
    (folder / lost).unlink()
    anyio.run(
        initialization.init_operator,
        folder,
        replace(options, listen=None) if lost == "card" else options,
    )
    assert {path: path.read_bytes() for path in folder.path.iterdir()} == before


def facts_of(board, depth=None, alive=OLD, trouble=None, alarm=None):
    status = SimpleNamespace(
        key=board.state.own.enclave,
        epoch=board.state.epoch,
        index=0,
        keys=keys(OLD),
        quorum=3,
        seats=[SimpleNamespace(begun=True)],
        alarm=alarm,
    )
    sights = tuple(Sight(key, 0, 0) for key in keys(alive))
    shown = RosterShown(0, None, bytes(32), (), sights)
    report = HostErrorReport(
        trouble, proposal=board.proposal.digest.hex() if board.proposal else ""
    )
    return StatusFacts(board, report, status, shown, has_share=True, depth=depth)


def test_an_open_proposal_hides_no_alarm_no_lost_quorum_and_no_refusal(charter):
    board = replace(board_of(charter, OLD, 0), proposal=proposal_of(charter))
    assert determine_stage(facts_of(board)).name == "agreeing"
    assert determine_stage(facts_of(board, alarm="a txid")).name == "alarm"
    assert determine_stage(facts_of(board, alive=["ann"])).name == "alone"
    assert (
        "RosterInvalid" in determine_stage(facts_of(board, trouble=Trouble("RosterInvalid"))).text
    )


def test_a_key_that_has_left_is_not_proposed_again():
    status = SimpleNamespace(seats=rosters(OLD, NEW))
    changes.check_keys_never_seated(status, [card_of("ann").seat(enclave("an empty store").public)])
    with pytest.raises(InvalidInput):
        changes.check_keys_never_seated(status, [card_of("ann").seat(enclave("ann").public)])


def test_another_spend_of_the_charters_coin_is_not_called_the_deploy(charter):
    assert determine_stage(facts_of(board_of(charter, OLD, founded=True), 0)).name == "published"
    assert determine_stage(facts_of(board_of(charter, OLD), 0)).name == "stuck"
    assert determine_stage(facts_of(board_of(charter, ["ann"]), 0)).name == "reading"


def test_founders_are_warned_if_none_of_them_can_be_replaced(charter):
    assert NO_SPARE_WARNING in str(CharterShown(charter))
    assert NO_SPARE_WARNING in str(changes.ProposalShown(proposal_of(charter)))
    assert NO_SPARE_WARNING not in str(CharterShown(charter_of(*map(card_of, (*OLD, "dan")))))


def test_a_withdrawal_pays_all_but_the_charters_coin_and_burns_no_token():
    account, payee = (Account.generate(name, REGTEST) for name in ("operator", "payee"))
    with grail.local(1, 1, proofs=False) as net:
        node, call = net.network.node, net.network.portal.call
        alice = net.wallet("alice")
        alice.issue(10, name="TOK")
        alice.transfer("TOK", 5, account.address)
        assert call(wallet.build_shortage_hint, node, account) == wallet.format_funding_hint(
            account
        )
        for sats in (100_000, 30_000, 20_000):
            net.faucet(account.address, sats)
        assert "150,000" in call(wallet.build_shortage_hint, node, account)
        kept = call(wallet.select_deploy_coin, node, account)
        paid = call(wallet.sweep_plain_coins, node, account, payee.address, kept)
        assert paid.sats + paid.fee == 50_000
        assert 0 < paid.fee < 500
        with pytest.raises(InvalidInput):
            call(wallet.sweep_plain_coins, node, account, payee.address, kept)
        rest = call(wallet.sweep_plain_coins, node, account, payee.address, None)
        assert rest.sats + rest.fee == 100_000
        with pytest.raises(InsufficientFunds):
            call(wallet.sweep_plain_coins, node, account, payee.address, None)
        net.mine()
        got = call(wallet.Faucet(node, payee).scan_mature_coins)
        assert [coin.sats for coin in got] == [rest.sats, paid.sats]


def test_a_certificate_that_is_not_the_cards_is_refused_until_init_takes_it(tmp_path, monkeypatch):
    async def no_node(*_):
        return None, None

    def init(**changes):
        options = initialization.InitOptions("ann", "https://ann.invalid", NODE[0])
        return anyio.run(initialization.init_operator, folder, replace(options, **changes))[0]

    monkeypatch.setattr(initialization, "_check_node_and_save_login", no_node)
    monkeypatch.setattr(emulated, "make_image", lambda _: card_of("ann").build)
    folder = folder_of(tmp_path, "ann")
    (folder / "card").unlink()
    folder.save_document(
        replace(charter_of(first := init(), card_of("bob")), authority=b"emulated")
    )
    used = SimpleNamespace(public=SimpleNamespace(key="tls.key", certificate=folder / "tls.pem"))
    runner.check_certificate(folder, used)
    with pytest.raises(InvalidInput):
        init(url="https://moved.invalid")  # the founders know him by the charter's card
    (folder / "tls.pem").write_bytes(generate_tls_identity().certificate_pem)
    for refused in (init, lambda: runner.check_certificate(folder, used)):
        with pytest.raises(InvalidInput):
            refused()
    Known(0).save(folder)  # the deploy
    renewed = init()
    runner.check_certificate(folder, used)
    (folder / "tls.key").unlink()
    assert len({card.certificate for card in (first, renewed, init())}) == 3
    assert folder.read_card().key == first.key
