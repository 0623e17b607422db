"""A second, slow model of sections 3, 4, 6 and 7 of the protocol: plain loops over plain values.

It shares no code with `grail.protocol.charms` but the names of things: addresses, field elements, digests
and Poseidon are computed here, each time anew, from the text of docs/internals/protocol.md. Tests compare the
two on random transactions (threat G5): a fault that both share would have to be made twice.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import cbor2
from model_sample import Sample

from grail.crypto.poseidon import constants
from grail.errors import InvalidInput
from grail.native import xonly_check, xonly_tweaked
from grail.protocol.charms.app import App
from reference_models import slow_bundles
from reference_models.slow_reading import SlowX, read_spell, read_tx

R = 21888242871839275222246405745257275088548364400416034343698204186575808495617


def H(tag: str, message: bytes) -> bytes:
    t = hashlib.sha256(tag.encode()).digest()
    return hashlib.sha256(t + t + message).digest()


def fe(message: bytes) -> int:
    return int.from_bytes(H("grail/fe", message), "big") % 2**253


def cs(data: bytes) -> bytes:
    n = len(data)
    if n < 253:
        return bytes([n]) + data
    if n < 65_536:
        return b"\xfd" + n.to_bytes(2, "little") + data
    return b"\xfe" + n.to_bytes(4, "little") + data


@lru_cache(maxsize=4096)
def poseidon(inputs: tuple[int, ...]) -> int:
    """circomlib's permutation, written out."""
    t = len(inputs) + 1
    full, partial, rc, mds = constants(t)
    state = [0, *inputs]
    for r in range(full + partial):
        state = [(s + rc[r * t + i]) % R for i, s in enumerate(state)]
        every = r < full // 2 or r >= full // 2 + partial
        state = [pow(s, 5, R) if every or i == 0 else s for i, s in enumerate(state)]
        state = [sum(mds[i][j] * state[j] for j in range(t)) % R for i in range(t)]
    return state[0]


def chain(facts: Sequence[int]) -> int:
    h = fe(b"grail/facts/1" + len(facts).to_bytes(4, "little"))
    rest = list(facts)
    while rest:
        group, rest = rest[:15], rest[15:]
        h = poseidon((h, *(group + [0] * 15)[:15]))
    return h


# ---- addresses (section 1)


def number(n: int) -> bytes:
    if n <= 16:
        return bytes([0x50 + n])
    raw = n.to_bytes(4, "little").rstrip(b"\0")
    if raw[-1] & 0x80:
        raw += b"\0"
    return bytes([len(raw)]) + raw


def leaf(script: bytes) -> bytes:
    return H("TapLeaf", b"\xc0" + cs(script))


def branch(a: bytes, b: bytes) -> bytes:
    return H("TapBranch", min(a, b) + max(a, b))


def taproot(internal: bytes, root: bytes) -> bytes:
    return b"\x51\x20" + xonly_tweaked(internal, H("TapTweak", internal + root))


@lru_cache(maxsize=4096)
def guard(net: bytes, K: bytes, group: bytes) -> bytes:
    return taproot(group, leaf(b"\x6a\x20" + H("grail/guard", net + K)))


def escrow(net: bytes, K: bytes, group: bytes, row: Any) -> bytes:
    terms = cbor2.dumps(list(row.terms))
    eid = H("grail/escrow", net + K + cs(row.owner_script) + cs(terms))
    recovery = number(row.n) + b"\xb2\x75\x20" + bytes(row.user_key) + b"\xac"
    return taproot(group, branch(leaf(recovery), leaf(b"\x6a\x20" + eid)))


# ---- one transaction


@dataclass
class Slow:
    """The bytes of a sample, looked at from scratch for every question."""

    sample: Sample

    def __post_init__(self) -> None:
        d = self.sample
        self.tx = read_tx(d.raw)
        self.spell = read_spell(self.tx)
        # NET = H("grail/net", genesis block hash || grail outpoint)
        pinned = bytes(d.network.chain.genesis_hash) + d.network.grail_outpoint.serialize()
        self.net = H("grail/net", pinned)
        self.ins = [(p.sats, p.script, dict(p.charms)) for p in d.prevouts]
        pairs = zip(self.tx.outputs, self.spell.outs, strict=False)
        self.outs = [(sats, script, dict(charms)) for (sats, script), charms in pairs]
        self.zk = bytes(d.record.zkbtc)
        listed = {bytes(a.contract) for a in self.spell.apps}
        spent = {bytes(a.contract) for _, _, c in self.ins for a in c}
        self.Ks = sorted(listed | spent | {self.zk})
        self.acts = {K: action for K, action, _ in self.spell.proofs}
        self.group = bytes(d.group_key or b"")
        made = self._roster(next(iter(self.states(self.outs)), None))
        if not self.group and self.zk in self.acts and made and made.epoch == 0:
            self.group = bytes(made.internal_key)  # the deploy names the key for good

    def states(self, entries: Sequence[tuple[int, bytes, dict[App, Any]]]) -> list[Any]:
        """The states of the Grail NFT here."""
        return [c[self._nft(self.zk)] for _, _, c in entries if self._nft(self.zk) in c]

    @staticmethod
    def _nft(K: bytes) -> App:
        return App("n", K[:32], K[32:])

    @staticmethod
    def _t(K: bytes) -> App:
        return App("t", K[:32], K[32:])

    @staticmethod
    def _roster(state: Any) -> Any:
        from grail.bitcoin.addresses import Roster

        try:
            kind, epoch, keys, quorum, internal, successor, height = state
            if [type(v) for v in state] != [int, int, bytes, int, bytes, bytes, int] or kind != 0:
                return None
            if len(keys) % 32 or successor != bytes(32) or height != 0:
                return None
            members = [keys[i : i + 32] for i in range(0, len(keys) - 32, 32)]
            if members != sorted(set(members)):
                return None
            return Roster.of(epoch, members, quorum, internal, keys[-32:])
        except (TypeError, ValueError):
            return None

    def present(self, K: bytes) -> bool:
        """Whether the contract has a proof, a guarded address or a state here."""
        nft = self._nft(K)
        everywhere = [*self.ins, *self.outs]
        return K in self.acts or any(nft in c or self.home(K, s) for _, s, c in everywhere)

    def home(self, K: bytes, script: bytes) -> bool:
        """Whether it is the contract's guarded address; before the deploy there is none."""
        return bool(self.group) and script == guard(self.net, K, self.group)

    def bundle(self, K: bytes) -> Any:
        """The contract's bundle, read where it is needed; without a need nobody looks at it."""
        raw = self.sample.bundles.get(K[32:])
        return None if raw is None or not self.present(K) else slow_bundles.read(raw)

    def x(self, K: bytes) -> SlowX:
        return self.spell.x.get(K, SlowX())

    def action(self, K: bytes) -> Any:
        if K not in self.acts or self.bundle(K) is None:
            return None
        return self.bundle(K).actions.get(self.acts[K])

    # -- section 4

    def role(self, K: bytes, entry: tuple[int, bytes, dict[App, Any]]) -> tuple[str, Any]:
        """(role, kind) of a prevout or output for a contract."""
        if not self.home(K, entry[1]):
            return "ordinary", None
        state = entry[2].get(self._nft(K))
        kind = state[0] if isinstance(state, list) and state and type(state[0]) is int else None
        declared = self.bundle(K) and self.bundle(K).kinds.get(kind)
        if kind is not None and declared and not declared.free:
            return "port", kind
        return ("bad" if entry[2] else "plain"), None

    def fits(self, K: bytes, row: Any) -> bool:
        """Whether a row's input is its escrow."""
        if row.input >= len(self.ins) or not self.group:
            return False
        try:
            xonly_check(bytes(row.user_key))
        except InvalidInput:
            return False
        return escrow(self.net, K, self.group, row) == self.ins[row.input][1]

    def kept(self, app: App) -> bool:
        before = [c[app] for _, _, c in self.ins if app in c]
        after = [c[app] for _, _, c in self.outs if app in c]
        if app.tag == "t":
            return sum(before) == sum(after)
        return sorted(map(cbor2.dumps, before)) == sorted(map(cbor2.dumps, after))

    def changed(self, K: bytes) -> set[str]:
        apps = {a for _, _, c in [*self.ins, *self.outs] for a in c}
        return {a.tag for a in apps if bytes(a.contract) == K and not self.kept(a)}

    def guarded(self, K: bytes, side: int) -> list[tuple[int, str, Any]]:
        entries = self.ins if side == 0 else self.outs
        found = [(i, *self.role(K, e)) for i, e in enumerate(entries)]
        return [f for f in found if f[1] != "ordinary"]

    def ports(self, K: bytes, side: int, kind: int) -> list[Any]:
        entries = self.ins if side == 0 else self.outs
        return [entries[i] for i, role, k in self.guarded(K, side) if role == "port" and k == kind]

    def plain(self, K: bytes, side: int) -> list[int]:
        entries = self.ins if side == 0 else self.outs
        return [entries[i][0] for i, role, _ in self.guarded(K, side) if role == "plain"]

    def needs(self, K: bytes) -> bool:
        gives = any(role == "port" for _, role, _ in self.guarded(K, 1))
        return bool(self.guarded(K, 0) or self.x(K).rows or gives or self.changed(K))

    def standing(self, K: bytes) -> str:
        if K in self.acts:
            return "action"
        return "unproven" if self.needs(K) else "kept"

    # -- apprefs and facts (sections 5 and 6)

    def named(self, ref: Any, K: bytes) -> App | None:
        if ref == "t":
            return self._t(K)
        if ref == "zkbtc":
            return self._t(self.zk)
        if isinstance(ref, App):
            return ref
        side = 0 if ref.j < dict(self.action(K).ports_in).get(ref.kind, 0) else 1
        state = self.ports(K, side, ref.kind)[ref.j][2][self._nft(K)]
        wanted = int.from_bytes(state[1 + ref.field], "big")
        apps = {a for _, _, c in self.ins for a in c} | set(self.spell.apps)
        for a in apps:
            name = b"app" + cs(a.tag.encode()) + a.identity + a.vk
            if a.tag == "t" and fe(name) == wanted:
                return a
        return None

    def units(self, entry: tuple[int, bytes, dict[App, Any]], app: App | None) -> int:
        return 0 if app is None else int(entry[2].get(app, 0))

    def supply(self, K: bytes, side: int) -> int:
        return sum(self.units(e, self._t(K)) for e in (self.ins if side == 0 else self.outs))

    def fresh(self, K: bytes) -> bool:
        spent = self.tx.inputs[0][0]
        text = f"{spent[31::-1].hex()}:{int.from_bytes(spent[32:], 'little')}"
        return K[:32] == hashlib.sha256(text.encode()).digest()

    def script_fe(self, script: bytes) -> int:
        return fe(b"spk" + cs(script))

    def facts(self, K: bytes) -> list[int]:
        found: list[int] = []
        for number, arguments in self.action(K).facts:
            found += self.fact(K, number, list(arguments))
        return found

    def fact(self, K: bytes, n: int, a: list[Any]) -> list[int]:
        x, bundle = self.x(K), self.bundle(K)
        if n == 1:
            value = self.ports(K, a[0], a[1])[a[2]][2][self._nft(K)][1 + a[3]]
            kind = bundle.kinds[a[1]].fields[a[3]][1]
            if kind == "blob":
                return [fe(b"blob" + value)]
            return [int.from_bytes(value, "big") if kind == "id" else int(value)]
        if n == 2:
            return [self.ports(K, a[0], a[1])[a[2]][0]]
        if n == 3:
            return [self.units(self.ports(K, a[0], a[1])[a[2]], self.named(a[3], K))]
        if n == 4:
            return [sum(self.plain(K, a[0]))]
        if n == 5:
            return [self.supply(K, a[0])]
        if n == 6:
            return [1 if self.fresh(K) else 0]
        if n == 7:
            act, out = self.action(K), [len(x.rows)]
            for i in range(act.rows):
                if i >= len(x.rows):
                    out += [0] * (3 + 2 * len(a) + act.terms)
                    continue
                row = x.rows[i]
                one, two = self.ins[row.input], self.outs[row.output]
                out += [1, one[0], two[0]]
                for ref in a:
                    out += [
                        self.units(one, self.named(ref, K)),
                        self.units(two, self.named(ref, K)),
                    ]
                out += list(row.terms)
            return out
        if n == 8:
            o = self.outs[x.pays[a[0]]]
            return [self.script_fe(o[1]), o[0], *(self.units(o, self.named(r, K)) for r in a[1:])]
        if n == 9:
            return [self.script_fe(self.ins[x.signers[a[0]]][1])]
        if n == 10:
            return [x.args[a[0]]]
        if n == 11:
            return [self.tx.locktime]
        return [fe(b"contract" + K)] if n == 12 else [fe(self.net)]

    # -- section 3

    def d0(self) -> bytes:
        m = self.net + len(self.tx.inputs).to_bytes(4, "little")
        m += b"".join(spent for spent, _ in self.tx.inputs)
        m += len(self.outs).to_bytes(4, "little")
        for sats, script, _ in self.outs:
            m += sats.to_bytes(8, "little") + cs(script)
        m += self.tx.locktime.to_bytes(4, "little") + cs(self.spell.raw)
        return H("grail/spell/1", m)

    def digest(self, K: bytes) -> bytes:
        return H("grail/proof/1", self.d0() + K + bytes([self.acts[K]]))

    def publics(self, K: bytes) -> tuple[int, int, int]:
        """The public inputs of the contract's proof."""
        d = self.digest(K)
        return int.from_bytes(d[:16], "big"), int.from_bytes(d[16:], "big"), chain(self.facts(K))
