"""Steps 1 to 5: what a request carries, and what the chain says of it."""

from __future__ import annotations

from dataclasses import replace

from fakes.made_chain import coinbase
from scenarios.enclave_world import BOB, MALLORY, N, ballot, open_round, promise

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import TxIn, sign_key_path
from grail.errors import Refused
from grail.protocol.charms.spell import Inputs
from grail.protocol.requests.evidence import SigningRequest, TxEvidence
from grail.types import Txid, TxOut
from grail_enclave.enclave import Enclave
from grail_enclave.rules import request_rules
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.history import History
from grail_enclave.rules.rule_results import (
    EscrowHeights,
    Extracted,
    ParentHeights,
    Passed,
    Spent,
    Witnessed,
)
from socket_attacks.registry import Target, attack, instead, patched, rule_out, voted
from socket_attacks.scene import Heist, Scene


def any_psbt(case: RequestCase) -> Psbt:
    """A reader that stops at the end of what it knows, as many do."""
    return Psbt.parse(case.request.psbt[:-1])


@attack(
    "PsbtInvalid",
    "S28",
    gains="Mallory: two readers read one request differently",
    out=instead("PsbtInvalid", any_psbt),
)
def a_psbt_with_something_behind_it(scene: Scene) -> SigningRequest:
    request = scene.house_use().request()
    return replace(request, psbt=request.psbt + b"\x00")


def any_shape(case: RequestCase) -> Extracted:
    """Takes the transaction as it comes."""
    return Extracted(case.got(Psbt).signed_so_far())


@attack(
    "TxShape",
    "S26",
    gains="Mallory: her coin cannot move for a year, and keeps the port busy until then",
    out=instead("TxShape", any_shape),
)
def a_coin_under_a_relative_lock(scene: Scene) -> SigningRequest:
    heist = scene.house_use()
    built = heist.assembled()
    port, coin = built.tx.inputs
    locked = replace(built.tx, inputs=(port, replace(coin, sequence=0xFFFF)))
    return heist.requested(replace(built, tx=locked))


_find_prevout = request_rules._find_prevout


def any_prevout(index: int, txin: TxIn, items: dict, claimed: TxOut | None) -> TxOut:
    """Believes what the request says that an input spends."""
    return claimed or _find_prevout(index, txin, items, claimed)


@attack(
    "PrevoutMismatch",
    "S2",
    gains="Mallory: a decided transaction that can never confirm keeps the port busy",
    out=patched(request_rules, "_find_prevout", any_prevout),
)
def a_coin_said_to_be_larger(scene: Scene) -> SigningRequest:
    coin = scene.give(MALLORY, 2_000)
    larger = replace(coin, output=TxOut(60_000, coin.output.script))
    heist = scene.house_use(inputs=[scene.ports[0], larger])
    return heist.request()


def any_witness(case: RequestCase) -> Witnessed:
    """Takes witnesses as they come."""
    return Witnessed(case.got(Extracted).tx)


ANY_WITNESS = instead("WitnessInvalid", any_witness)


@attack(
    "WitnessInvalid",
    "S9",
    gains="Mallory: her copy of Alice's request is signed, can never confirm, and blocks Alice's",
    out=ANY_WITNESS,
)
def a_copy_with_less_change(scene: Scene) -> SigningRequest:
    request = scene.house_use().request()
    psbt = Psbt.parse(request.psbt)
    *outputs, change = psbt.tx.outputs
    less = replace(psbt.tx, outputs=(*outputs, replace(change, sats=330)))
    return replace(request, psbt=replace(psbt, tx=less).serialize())


@attack(
    "WitnessInvalid",
    "S6",
    "S7",
    gains="Mallory: after the vote she changes what her signature does not cover",
    out=ANY_WITNESS,
)
def a_signature_of_one_input_alone(scene: Scene) -> SigningRequest:
    heist = scene.house_use()
    built = heist.assembled()
    single = sign_key_path(built.tx, built.spent_outputs, 1, MALLORY._key, sighash_type=0x83)
    request = heist.requested(built)
    witness = single.inputs[1].witness
    psbt = Psbt.parse(request.psbt).with_input(1, final_script_witness=witness)
    return replace(request, psbt=psbt.serialize())


@attack(
    "WitnessInvalid",
    "Z6",
    "S5",
    gains="Mallory: Bob is on record as having agreed, with a signature that is not his",
    out=ANY_WITNESS,
)
def somebody_who_never_agreed(scene: Scene) -> SigningRequest:
    bobs = scene.give(BOB, 60_000)
    heist = scene.house_use(
        "agree", inputs=[scene.ports[0], bobs], x={scene.house: Inputs(signers=(1,))}
    )
    built = heist.assembled()
    psbt = built.psbt(scene.transactions).with_input(1, final_script_witness=(bytes(64),))
    return replace(heist.requested(built), psbt=psbt.serialize())


def any_depth(case: RequestCase) -> EscrowHeights:
    """Rows as they are placed, however deep."""
    heights = case.got(ParentHeights).heights
    return EscrowHeights(tuple((i, h) for i, h in enumerate(heights) if h is not None and i == 1))


def of_a_deposit(scene: Scene, *, blocks: int, **terms: int) -> Heist:
    """Mallory's deposit, so many blocks under the tip, served."""
    deposit = scene.deposit(MALLORY, **terms)
    coin = scene.give(deposit.script, 500_000)
    scene.chain.mine_many(blocks)
    minted = 497_000
    return scene.settle(
        [coin],
        [scene.vault_after(minted), (1_000, MALLORY.script, {scene.zkbtc.token: minted})],
        x={scene.zkbtc: Inputs(rows=(deposit.terms.row(1, 1),))},
    )


@attack(
    "NotConfirmed",
    "S12",
    "S21",
    gains="Mallory: takes her deposit back by a reorganisation once its units are sold",
    out=instead("DepositDepth", any_depth),
)
def a_deposit_that_is_not_deep(scene: Scene) -> SigningRequest:
    # One more block comes with the coin that pays: k - 1 confirmations.
    return of_a_deposit(scene, blocks=scene.network.k - 3).request()


_height = History.height


def height_or_any(self: History, txid: Txid) -> int | None:
    """Where a transaction is confirmed; a proof that fails is as good as one that holds."""
    try:
        return _height(self, txid)
    except Refused:
        return self._trusted.next_height - 10


@attack(
    "NotConfirmed",
    "S13",
    "S14",
    gains="Mallory: a deposit that no block holds is minted",
    out=patched(History, "height", height_or_any),
)
def a_deposit_in_another_block(scene: Scene) -> SigningRequest:
    heist = of_a_deposit(scene, blocks=10)
    request = heist.request()
    txid = heist.inputs[1].outpoint.txid
    other = scene.chain.prove(heist.inputs[0].outpoint.txid)
    return replace(
        request,
        evidence=tuple(
            replace(item, inclusion=other) if item.tx.txid == txid else item
            for item in request.evidence
        ),
    )


def any_age(case: RequestCase) -> ParentHeights:
    """Where parents are confirmed, coinbases as soon as they are."""
    history = case.got(Spent).history
    return ParentHeights(tuple(history.height(i.outpoint.txid) for i in case.got(Psbt).tx.inputs))


@attack(
    "NotConfirmed",
    "S26",
    gains="Mallory, a miner: her fresh coinbase keeps the port busy for a hundred blocks",
    out=instead("NotConfirmed", any_age),
)
def a_coinbase_that_is_not_mature(scene: Scene) -> SigningRequest:
    tx = coinbase(scene.chain.height + 1, MALLORY.script)
    tx = replace(tx, outputs=(TxOut(60_000, MALLORY.script),))
    scene.mine_coinbase(tx)
    return scene.house_use(inputs=[scene.ports[0], scene.coin(tx, 0)]).request()


def any_parent(_case: RequestCase) -> Passed:
    """Takes whatever parent."""
    return Passed()


@attack(
    "ParentUnsafe",
    "S21",
    "S23",
    gains="Mallory: replaces the parent of her own coin, and everybody who chained is undone",
    out=instead("ParentUnsafe", any_parent),
)
def an_unconfirmed_coin_of_her_own(scene: Scene) -> SigningRequest:
    coin = scene.give(MALLORY, 60_000, mined=False)
    heist = scene.house_use(inputs=[scene.ports[0], coin])
    built = heist.assembled()
    psbt = built.psbt(scene.transactions, *heist.signers)
    honest = scene.house_use().request()
    parent = TxEvidence(scene.transactions[coin.outpoint.txid].serialize())
    return replace(honest, psbt=psbt.serialize(), evidence=(*honest.evidence, parent))


@attack(
    "ViewStale",
    "S11",
    "R8",
    gains="Mallory, a host: hides new blocks, and its enclave votes as if there were none",
    out=rule_out("ViewStale"),
)
def an_enclave_kept_in_the_past(scene: Scene) -> Target:
    first = scene.house_use().request()
    second = scene.house_use(inputs=[scene.ports[1], scene.give(MALLORY, 60_000)]).request()
    late = scene.network.staleness + 1

    def heard(enclave: Enclave) -> None:
        """Promises of others tell it of headers that its host withholds."""
        others = scene.enclaves(N)[1:13]
        scene.chain.mine_many(late)
        scene.feed(*others)
        opened = open_round(others[0], 1, first)
        promises = [promise(other, opened, first) for other in others]
        ballot(enclave, promises, first).unwrap()
        del scene.chain.blocks[-late:]

    return voted(second, prepare=heard)
