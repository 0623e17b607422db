"""Section 7a of the protocol by the slow model: stages from their bytes, each as a sample.

It shares no code with `grail.protocol.charms.stages`. The spellbook writes each stage's bytes.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import Any

from generators.spellbook import Draft
from model_sample import Sample

from grail.errors import InvalidInput
from grail.protocol.charms.public_inputs import Inputs
from grail.protocol.charms.rules import Prevout
from grail.types import OutPoint, Txid
from reference_models import slow_rules
from reference_models.slow_reading import Bad, No, _charm, _x, cbor, pushes, says_spell
from reference_models.slow_spells import H, Slow, guard

MARKER = H("grail/stages/vk", b"")[::-1]


def has_stages(s: Slow) -> bool:
    return any(K[32:] == MARKER for K in s.acts)


def list_facts(sample: Sample) -> list[slow_rules.Facts]:
    """Facts and digests of each stage, or of a transaction without stages. Proofs are not checked.

    Raises `No`.
    """
    whole = Slow(sample)
    stages = _write_out(whole) if has_stages(whole) else [(sample, None)]
    facts = []
    for stage, ins_count in stages:
        s = Slow(stage)
        for step in slow_rules.STEPS[:-1]:
            step(s)
        if ins_count is not None:
            signed = sorted(i for K in s.Ks for i, _, _ in s.guarded(K, 0))
            _want(signed == [*range(1, 1 + ins_count)])
            _want(not any(s.zk == K or s.bundle(K).backed for K in s.acts))
        facts.append({K: (tuple(s.facts(K)), s.digest(K)) for K in s.Ks if K in s.acts})
    return facts


def _want(condition: object, rule: str = "SpellInvalid") -> None:
    if not condition:
        raise No(rule)


def _is_integer(value: Any, minimum: int, end: int) -> bool:
    return type(value) is int and minimum <= value < end


def _read_body(s: Slow) -> list[Any]:
    at = next(i for i, (_, script) in enumerate(s.tx.outputs) if says_spell(script))
    _want(at + 1 < len(s.tx.outputs) and [*s.acts.values()] == [0])
    _want(all(not any(vars(s.x(K)).values()) for K in s.Ks))
    sats, script = s.tx.outputs[at + 1]
    _want(sats == 0 and script[:1] == b"\x6a" and len(script + s.tx.outputs[at][1]) <= 65_536)
    try:
        (word, _), (raw, _), (proofs, _) = steps = pushes(script[1:])
        _want(word == b"stages" and all(data is not None and ok for data, ok in steps))
        body = cbor(raw)
    except (Bad, ValueError) as exc:
        raise No("SpellInvalid") from exc
    markers = [(app.tag, app.identity) for app in s.spell.apps if app.vk == MARKER]
    _want(markers == [("t", H("grail/stages/1", raw))])
    _want(isinstance(body, list) and len(body) >= 2)
    for stage in body:
        _want(isinstance(stage, list) and [*map(type, stage)] == [list] * 3 and stage[2])
    count = sum(len(stage[2]) for stage in body)
    _want(count <= 32 and len(proofs) == 128 * (count - 1))
    return body


def _read_actions(entries: list[Any], contracts: list[Any]) -> list[tuple[Any, int, int, Inputs]]:
    actions = []
    for entry in entries:
        _want(isinstance(entry, list) and len(entry) == 4)
        at, number, minted, raw_x = entry
        _want(_is_integer(at, 0, len(contracts)) and _is_integer(number, 0, 256))
        _want(_is_integer(minted, 1 - 2**64, 2**64))
        _want(not actions or actions[-1][0] < contracts[at])
        x = Inputs()
        if raw_x is not None:
            try:
                read = _x(raw_x)
            except Bad as exc:
                raise No("SpellInvalid") from exc
            _want(not read.rows)
            x = Inputs(tuple(read.args), (), tuple(read.pays), tuple(read.signers))
        actions.append((contracts[at], number, minted, x))
    return actions


def _read_port(s: Slow, value: Any, apps: list[Any]) -> tuple[int, bytes, dict[Any, Any]]:
    _want(isinstance(value, list) and len(value) == 2 and isinstance(value[1], dict))
    sats, entries = value
    _want(_is_integer(sats, 0, 21 * 10**14 + 1))
    _want(all(_is_integer(key, 0, len(apps)) for key in entries))
    charms = {apps[key]: data for key, data in entries.items()}
    owners = [app.contract for app in charms if app.tag == "n"]
    _want(len(owners) == 1 and s.group and all(_charm(*pair) for pair in charms.items()))
    return sats, guard(s.net, bytes(owners[0]), s.group), charms


def _count(coins: list[Any], *, tokens: bool) -> Counter[Any]:
    held: Counter[Any] = Counter()
    for app, data in (pair for _, _, charms in coins for pair in charms.items()):
        if (app.tag == "t") == tokens:
            held[app if tokens else (app, repr(data))] += data if tokens else 1
    return held


def _write_out(s: Slow) -> list[tuple[Sample, int]]:
    body = _read_body(s)
    apps = [app for app in s.spell.apps if app.vk != MARKER]
    contracts = sorted({app.contract for app in apps})
    points = [OutPoint.parse(raw) for raw, _ in s.tx.inputs]
    listed = [number for stage in body for number in stage[0]]
    _want(all(type(number) is int for number in listed))
    users = [i for i in range(len(s.ins)) if i not in listed]
    unspent = {i: (points[i], s.ins[i]) for i in range(len(s.ins)) if i in listed}
    unmade = dict(enumerate(s.outs))
    scripts = {s.ins[i][1]: None for i in users}
    _want(len(scripts) <= 16)
    signers = [(points[next(i for i in users if s.ins[i][1] == x)], (0, x, {})) for x in scripts]
    sats = sum(s.ins[i][0] for i in users)
    units = _count([s.ins[i] for i in users], tokens=True)
    sequence = 0xFFFFFFFD if {each for _, each in s.tx.inputs} == {0xFFFFFFFD} else 0xFFFFFFFF
    ports, stages = [], []
    for index, (ins, outs, entries) in enumerate(body):
        txid = Txid(H("grail/stage/1", s.d0() + bytes([index])))
        _want(len(set(ins)) == len(ins) and unspent.keys() >= set(ins))
        spent = [unspent.pop(number) for number in ins]
        made = []
        for vout, out in enumerate(outs):
            if type(out) is int:
                _want(out in unmade)
                made.append(unmade.pop(out))
            else:
                ports.append(_read_port(s, out, apps))
                made.append(ports[-1])
                unspent[-len(ports)] = OutPoint(txid, vout), ports[-1]
        actions = _read_actions(entries, contracts)
        purse = OutPoint(txid, 0xFFFFFFFF), (sats, b"", dict(+units))
        sats += sum(coin[0] for _, coin in spent) - sum(coin[0] for coin in made)
        units.update(_count([coin for _, coin in spent], tokens=True))
        units.update({contract.token: minted for contract, _, minted, _ in actions})
        units.subtract(_count(made, tokens=True))
        _want(sats >= 0 and not -units, "NotKept")
        _want(all(vout < len(made) for *_, x in actions for vout in x.pays), "PayInvalid")
        draft = Draft(
            [(point, Prevout(*coin)) for point, coin in (purse, *spent, *signers)],
            [*made, (sats, b"", dict(+units))],
            {contract: number for contract, number, _, _ in actions},
            {contract: x for contract, _, _, x in actions},
            locktime=s.tx.locktime,
        )
        draft.sequences = dict.fromkeys(range(len(draft.inputs)), sequence)
        try:
            raw = draft.tx().serialize_unsigned()
        except InvalidInput as exc:
            raise No("SpellInvalid") from exc
        prevouts = tuple(prevout for _, prevout in draft.inputs)
        stages.append((replace(s.sample, raw=raw, prevouts=prevouts), len(ins)))
    _want(not unspent)
    _want({app for _, _, charms in (*s.ins, *s.outs, *ports) for app in charms} == set(apps))
    kept_in, kept_out = [s.ins[i] for i in users], [*unmade.values()]
    guards = {guard(s.net, K, s.group) for K in s.Ks} if s.group else set()
    _want(not any(script in guards for _, script, _ in (*kept_in, *kept_out)), "ProofMissing")
    _want(+units == _count(kept_out, tokens=True), "NotKept")
    _want(_count(kept_in, tokens=False) == _count(kept_out, tokens=False), "NotKept")
    return stages
