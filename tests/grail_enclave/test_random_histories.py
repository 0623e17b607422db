"""In random histories with false spells and spent change, enclaves count what a plain model counts."""

from __future__ import annotations

from random import Random

import pytest
from scenarios.enclave_world import ALICE, World

from grail.bitcoin.tx import Tx, TxIn
from grail.protocol.charms.spell import Spell
from grail.protocol.requests.full_history import ancestors, parts
from grail.types import OutPoint, TxOut
from grail_enclave.rules.history import History

COIN = TxOut(1_000, ALICE.script)


def random_history(world: World, chance: Random) -> dict[OutPoint, int]:
    """Confirm mints and random transfers. Returns the model's units of zkBTC on each output.

    The model: a spell's outputs have what it claims if the sums are equal, and else nothing.
    """
    token, units = world.zkbtc.token, {}
    for _ in range(3):
        tx, minted = world.served()
        world.confirm(tx)
        units[tx.outpoint(1)] = minted
    free = list(units)
    for _ in range(20):
        free.sort(key=lambda each: chance.random() * (0.5 if units[each] else 1))  # tokens first
        count = chance.randint(1, 3)
        spent, free = free[:count], free[count:]
        have, listed = sum(units[each] for each in spent), chance.choices((0, 1, 2), (1, 4, 8))[0]
        claims = have + (chance.randint(1, 9) if chance.random() < 0.1 else 0)
        outs = [claims] if listed == 1 else [claims // 2, claims - claims // 2][:listed]
        spell = Spell.build([{token: n} if n else {} for n in outs], spent=[token] * bool(have))
        outputs = (*[COIN] * listed, TxOut(0, spell.op_return()), COIN, COIN)
        tx = Tx(2, tuple(TxIn(each, witness=(bytes(64),)) for each in spent), outputs, 0)
        world.confirm(tx)
        for vout, output in enumerate(outputs):
            if output is COIN:
                units[tx.outpoint(vout)] = outs[vout] if vout < listed and sum(outs) == have else 0
                free.append(tx.outpoint(vout))
    return units


@pytest.mark.parametrize("seed", range(4))
def test_G13_an_enclave_counts_the_same_units_as_a_plain_model(seed: int) -> None:
    """It gets only what a wallet's walk selects: with a cold or warm cache, anchored or in full."""
    chance, world = Random(seed), World.begun(4, 3)
    units = random_history(world, chance)
    holding = [each for each in units if units[each]]
    empty = [each for each in units if not units[each]]
    assert len(holding) > 3, "some transfers must be correct"
    known, warm, bundles = world.known, world.enclave(), [world.app.bundle.serialize()]
    for outpoint in (*holding[-4:], *chance.sample(empty, 8)):
        for enclave, anchored in ((world.enclave(), True), (warm, chance.random() < 0.5)):
            order = ancestors([outpoint.txid], known, anchored=anchored)
            for part in parts(order, known, bundles, 8, anchored=anchored):
                history = History.of_part(part, enclave.trusted_state(), anchored=anchored)
                history.resolve(part.judged)
                assert not history.contradicted
            assert history.charms(outpoint).get(world.zkbtc.token, 0) == units[outpoint]
