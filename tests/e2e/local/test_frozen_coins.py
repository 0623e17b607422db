"""No transaction that fails to confirm keeps the vault's coin from others beyond the next block."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest
from generators.payer import EcdsaKey
from scenarios.enclave_world import rule, sign, vote
from scenarios.rosters_world import Rosters, fresh_key

import grail
from grail.apps.zkbtc.peg_in import SETTLE, draft_peg_in
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx, TxIn
from grail.connection.blocking_wallet import Wallet
from grail.draft.assembled import Act
from grail.draft.draft import Draft, Purse
from grail.errors import InvalidInput, Refused
from grail.node.node import NodeSync
from grail.payments.known_apps import select_needed_bundles
from grail.payments.signing import prepare_request
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.messages import Open, Promised, Vote
from grail.quorum.transport import Transport
from grail.types import OutPoint, TxOut
from grail.wallet.coins import Coin
from grail_devnet.local import operators
from grail_devnet.local.connection import LocalConnection
from grail_host.chain.rebroadcaster import GIVEN_UP

LONG = GIVEN_UP + 6
"""More blocks than a host watches a transaction for."""


class Scene:
    """A vault of one coin. Alice and Mallory each hold confirmed zkBTC."""

    def __init__(self, net: LocalConnection) -> None:
        self.net, self.session, self.call = net, net.session, net.portal.call
        self.node = NodeSync(net.session.node, net.portal)
        self.alice, self.mallory = net.wallet("alice"), net.wallet("mallory")
        deposit = self.alice.deposit(1_000_000)
        net.mine(6)
        self.alice.peg_in(deposit)
        net.mine()
        self.gift = self.alice.transfer(net.zkbtc, 400_000, self.mallory)
        net.mine()

    def peg_out(self, wallet: Wallet, burn: int = 100_000, rate: int = 2) -> bytes:
        """The signing request of a peg-out. The operators have not seen it."""
        session, context = self.session, self.call(self.session.refresh)
        purse = Purse([c for c in session.usable(wallet.script) if c.charms], wallet.script, rate)
        app, vault = session.apps.zkbtc, session.list_vault_coins()
        draft = draft_peg_out(context, app, vault, purse, burn=burn, pay_to=wallet.script)
        return self.call(session.request, draft.prove(), wallet.inner.account)

    def signed(self, request: bytes) -> Tx:
        return self.call(self.session.sign, request).tx

    def publish(self, request: bytes) -> Tx:
        tx = self.signed(request)
        self.node.sendrawtransaction(tx.serialize())
        return tx

    def taken_by(self, request: bytes) -> str:
        """The txid of the rival for which the operators refuse a request."""
        with pytest.raises(Refused) as caught:
            self.signed(request)
        assert caught.value.rule == "OutpointTaken"
        return caught.value.got

    @property
    def hosts(self) -> Transport:
        return self.session.open_transport(self.session.scope().keys)

    @property
    def enclaves(self) -> Transport:
        """Reaches the enclaves directly, as if no host checked anything."""
        for each in self.net.network.operators:
            self.call(each.host.service.follower.sync)
        return operators.EnclavesHere(list(self.net.network.operators))

    def replies(self, frame: Frame, by: Transport) -> list[Reply]:
        return [self.call(by.ask, operator, frame) for operator in range(4)]

    def votes(self, request: bytes) -> list[Vote]:
        replies = self.replies(frames.vote_frame(request), self.hosts)
        return [Vote.parse(reply.unwrap()) for reply in replies]

    def refusals(self, frame: Frame, by: Transport | None = None) -> set[str]:
        """The rules by which the operators refuse a frame. Fails if one of them accepts it."""
        found = set()
        for operator in range(4):
            with pytest.raises(Refused) as caught:
                self.call((by or self.hosts).ask, operator, frame).unwrap()
            found.add(caught.value.rule)
        return found

    def output(self, at: OutPoint) -> TxOut:
        return Tx.parse(self.node.getrawtransaction(at.txid)).outputs[at.vout]

    def double_spend(self, wallet: Wallet, tx: Tx) -> Tx:
        """A payment that takes one of the wallet's coins away from `tx`."""
        at = next(i.outpoint for i in tx.inputs if self.output(i.outpoint).script == wallet.script)
        spent = self.output(at)
        other = Tx(2, (TxIn(at),), (TxOut(spent.sats - 200, wallet.script),), 0)
        return wallet.inner.account.sign(other, [spent], 0)

    def mine_only(self, *txs: Tx) -> None:
        raws = [tx.serialize().hex() for tx in txs]
        self.node.call("generateblock", f"raw({self.session.load_faucet().script.hex()})", raws)

    def restart(self, *names: str) -> None:
        """Restart these parts, or else all hosts."""
        for name in names or [f"{each.name}/host" for each in self.net.network.operators]:
            self.net.network.kill(name)
            self.net.network.restart(name)

    def let_hosts_watch(self) -> None:
        for each in self.net.network.operators:
            self.call(each.host.service.finisher._keeper.rebroadcast_lost_txs)

    def alice_is_served(self) -> None:
        receipt = self.alice.peg_out(200_000)
        self.net.mine()
        assert self.node.transaction_status(receipt.txid).confirmations == 1


def tx_of(request: bytes) -> Tx:
    return SigningRequest.parse(request).read_psbt().tx


@pytest.fixture(scope="module")
def begun() -> Iterator[Scene]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(operators, "FINISH_AFTER", 3_600.0)  # no host publishes what a test withholds
        with grail.local(operators=4, quorum=3, proofs=False) as net:
            yield Scene(net)


@pytest.fixture
def scene(begun: Scene) -> Iterator[Scene]:
    with begun.net.undo():
        yield begun


def test_S23_a_conflict_that_no_host_saw_frees_the_vault(scene: Scene) -> None:
    tx = scene.signed(scene.peg_out(scene.mallory))
    scene.node.sendrawtransaction(scene.double_spend(scene.mallory, tx).serialize())
    assert scene.taken_by(scene.peg_out(scene.alice)) == str(tx.txid)
    scene.net.travel(LONG)
    scene.alice_is_served()


def test_S26_an_empty_witness_locks_nothing(scene: Scene) -> None:
    request = SigningRequest.parse(scene.peg_out(scene.mallory))
    psbt = request.read_psbt().with_input(0, final_script_witness=())
    odd = replace(request, psbt=psbt.serialize()).serialize()
    assert scene.refusals(frames.vote_frame(odd)) == {"TxShape"}
    scene.alice_is_served()


def test_S23_a_low_fee_locks_nothing_in_a_later_round_either(scene: Scene, monkeypatch) -> None:
    cheap, enclaves = scene.peg_out(scene.mallory, rate=1), scene.enclaves
    opening = frames.open_frame(1, cheap)
    asking = frames.promise_frame(Open.parse(scene.call(enclaves.ask, 1, opening).unwrap()), cheap)
    promised = [Promised.from_fields(each.unwrap()) for each in scene.replies(asking, enclaves)]
    voting = frames.ballot_frame([each.promise for each in promised], [], cheap)
    scene.net.network.line.use(
        lambda bitcoin: monkeypatch.setattr(type(bitcoin.mempool), "least_rate", lambda *_: 20_000)
    )
    for frame in (frames.vote_frame(cheap), opening, asking, voting):
        assert scene.refusals(frame) == {"FeeTooLow"}
    scene.alice_is_served()


def test_S23_a_new_roster_begins_without_the_locks_of_the_old_one() -> None:
    """A network in this process keeps its roster, so this test has enclaves without hosts."""
    world = Rosters()
    paid = world.paid()
    first, rival = (world.request(world.peg_in(*paid, rate=rate)) for rate in (2, 5))
    votes = [vote(each, first) for each in world.of()]
    for each in world.of():
        sign(each, first, votes).unwrap()
    assert {rule(vote(each, rival)) for each in world.of()} == {"OutpointTaken"}
    world.named([fresh_key(number) for number in range(1, 5)])
    world.pass_on()
    votes = [vote(each, rival) for each in world.of()]
    assert [sign(each, rival, votes).refusal for each in world.of()] == [None] * 4


def test_S23_a_transaction_whose_parent_the_node_lost_frees_the_vault(scene: Scene) -> None:
    session, own = scene.session, scene.mallory.deposit(200_000)
    scene.net.mine(6)
    context = scene.call(session.refresh)
    draft = draft_peg_in(context, session.apps.zkbtc, own.deposit, own.coin, session.rate)
    parent = scene.publish(scene.call(session.request, draft.prove()))
    child = scene.publish(scene.peg_out(scene.mallory, 500_000))
    spent = {txin.outpoint for txin in child.inputs}
    assert parent.txid in {each.txid for each in spent}
    scene.let_hosts_watch()
    for _ in range(LONG):
        scene.mine_only()
    scene.let_hosts_watch()
    scene.restart("bitcoind")  # this empties the mempool
    assert spent & {txin.outpoint for txin in tx_of(scene.peg_out(scene.alice)).inputs}
    scene.alice_is_served()


def test_S23_a_parent_that_is_replaced_after_a_reorganisation_frees_the_vault(scene: Scene) -> None:
    tx = scene.publish(scene.peg_out(scene.mallory))
    gift = Tx.parse(scene.node.getrawtransaction(scene.gift.txid))
    assert gift.txid in {txin.outpoint.txid for txin in tx.inputs}
    scene.net.reorg(1, drop=scene.gift)
    scene.restart()
    scene.mine_only(scene.double_spend(scene.alice, gift))
    assert tx.txid not in scene.node.getrawmempool()
    deposit = scene.alice.deposit(300_000)  # the double spend has burnt her zkBTC
    scene.net.mine(6)
    scene.alice.peg_in(deposit)
    scene.net.mine()
    vault = tx.inputs[0].outpoint
    assert scene.node.gettxout(vault) is not None
    served = scene.publish(scene.peg_out(scene.alice, 250_000))
    assert vault in {txin.outpoint for txin in served.inputs}


def test_S26_an_uncompressed_key_locks_nothing(scene: Scene) -> None:
    """The transaction only moves the vault's coin, and a coin of that key pays the fee."""
    session, key = scene.session, EcdsaKey(compressed=False)
    own = max(session.usable(scene.mallory.script), key=lambda coin: coin.sats)
    outputs = TxOut(5_000, key.script), TxOut(own.sats - 6_000, scene.mallory.script)
    funding = Tx(2, (TxIn(own.outpoint),), outputs, 0)
    scene.mine_only(funding := scene.mallory.inner.account.sign(funding, [own.output], 0))
    context, (vault,) = scene.call(session.refresh), session.list_vault_coins()
    draft = Draft(context)
    draft.spend_guarded(context.zkbtc, vault)
    draft.spend(Coin(funding.outpoint(0), outputs[0], {}))
    draft.pay_guard(context.zkbtc, vault.sats)
    draft.act(Act(context.zkbtc, session.apps.zkbtc, SETTLE))
    built = draft.assemble().prove()
    guard, witness = built.spends[0].guarded, key.witness(built.tx, 1, outputs[0])
    psbt = Psbt.of(built.tx).with_input(1, non_witness_utxo=funding, final_script_witness=witness)
    psbt = psbt.with_input(
        0,
        non_witness_utxo=Tx.parse(scene.node.getrawtransaction(vault.outpoint.txid)),
        tap_internal_key=guard.internal_key,
        tap_merkle_root=guard.merkle_root,
    )
    request = scene.call(
        prepare_request, session, psbt, select_needed_bundles(built.bundles, [built.tx])
    )
    for by in (scene.hosts, scene.enclaves):
        assert scene.refusals(frames.vote_frame(request), by) == {"WitnessInvalid"}
    scene.alice_is_served()


def test_G10_no_host_relays_a_report_of_a_conflict(scene: Scene) -> None:
    """An enclave of release 0.3 would take a coinbase for a conflict, and free a lock."""
    service = next(iter(scene.net.network.operators)).host.service
    with pytest.raises(InvalidInput):
        scene.call(service.relay, Frame("spent", []))


def old_decision(scene: Scene, blocks: int) -> Frame:
    """Mallory keeps the votes for a peg-out, and spends her coin elsewhere. Returns its `commit`."""
    request = scene.peg_out(scene.mallory)
    frame = commit_frame(scene.votes(request), request)
    scene.mallory.transfer(scene.net.zkbtc, 1_000, scene.alice)
    scene.net.travel(blocks)
    scene.restart()
    return frame


def test_S23_votes_that_are_a_day_old_lock_nothing(scene: Scene) -> None:
    frame = old_decision(scene, LONG)
    assert scene.refusals(frame) == {"InputSpent"}
    scene.replies(frame, scene.enclaves)
    scene.alice_is_served()


def test_G10_an_old_decision_does_not_remove_a_live_lock(scene: Scene) -> None:
    frame = old_decision(scene, 7)
    theirs = scene.peg_out(scene.mallory, 150_000)
    first = scene.signed(scene.peg_out(scene.alice))
    assert scene.refusals(frame) == {"InputSpent"}
    assert scene.refusals(frame, scene.enclaves)
    assert scene.taken_by(theirs) == str(first.txid)
    scene.node.sendrawtransaction(first.serialize())
    scene.mine_only()  # the lock lapses, and the mempool takes its place
    assert scene.taken_by(theirs) == str(first.txid)
