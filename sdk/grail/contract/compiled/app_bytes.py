"""Serializes an app's description, so that wallets can use the app without its Python code.

The app's bundle contains the SHA-256 of these bytes, and the app's id contains the SHA-256 of the
bundle (`vk`). So a wallet can accept a description from anybody, and detects any change to it.
Source files and line numbers are left out.
"""

from __future__ import annotations

import gc
import hashlib
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from grail import codec, native
from grail.contract.app_class.other_apps.links import NO_LINKS, read_links, write_links
from grail.contract.circuits import compact, memory
from grail.contract.circuits.circuit_bytes import (
    CircuitBytes,
    PackedBytes,
    ShortBytes,
    sha256_chunks,
)
from grail.contract.circuits.compiler import CompiledApp, CompiledCircuit, KnownFiles
from grail.contract.circuits.keys.key_file import get_key_file
from grail.contract.compiled import compression
from grail.contract.compiled.claims import Claim
from grail.contract.compiled.compression import SizedBytes
from grail.contract.compiled.description import CoinClass, Description, Method
from grail.contract.compiled.description_checks import well_formed
from grail.contract.compiled.description_checks.sales import attach_trades, infer_trades
from grail.contract.compiled.execution_paths import (
    CoinAfter,
    ExecutionPath,
    FailingPath,
    Input,
    PaymentOut,
    Payout,
    TokenOf,
)
from grail.contract.datatypes.abi.parsing import parse_parameter_type
from grail.contract.datatypes.abi.results import (
    MAX_RESULTS,
    Results,
    iter_leaves,
    parse_result_type,
)
from grail.contract.datatypes.abi.scalars import (
    BOOL,
    ORACLE_KEY,
    OWNER,
    SEAL,
    TOKEN,
    U64,
    find_scalar,
)
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.datatypes.bytes32.halves import HIGH, list_high_piece_fields
from grail.contract.datatypes.maps import journal_bytes
from grail.contract.datatypes.maps.journal import Journal
from grail.contract.datatypes.maps.witness import Access
from grail.contract.language.running import BRANCH_MESSAGE
from grail.contract.language.trades import Trades
from grail.errors import DecodeError, GrailError
from grail.protocol.charms.bundle import MAX_KINDS, Bundle
from grail.protocol.charms.fact_list import OUT, Fact, FieldRef, Name, NextRef
from grail.user_input.name_checks import class_name

_BYTES, _ARRAY = 2, 4
"""Major types of CBOR."""

_TRADES_TAG = "trades"

_FOLDED_VERSION = 4
"""The version of a description with folded programs."""

IMPLICIT_RESULT_TYPES = frozenset(
    {"", *(t.name for t in (U64, BOOL, OWNER, TOKEN, ORACLE_KEY, SEAL))}
)
"""The types of return values that a description leaves out. Apps could always return these, and
their ids must not change. Any other type stands before the value's terms."""

MIN_CLAIM_ITEMS = 4
"""The least number of CBOR items that a statement takes in a description."""


def serialize(description: Description) -> bytes:
    """Return the canonical bytes of a description, without its bundle."""
    return b"".join(map(bytes, serialize_in_parts(description)))


def compress_description(description: Description) -> bytes:
    """Compress a description, with one whole circuit in memory at a time. Raises `TooLarge`."""
    parts = serialize_in_parts(description)
    if sum(map(len, parts)) > compression.MAX_UNPACKED // 4:
        gc.collect()  # the compiler's trials have cycles, and the compressor needs their memory
        memory.release_free_memory()
    return compression.pack(parts)


def serialize_in_parts(description: Description, *, may_fold: bool = True) -> list[SizedBytes]:
    """Serialize a description as a list of chunks. A circuit's bytes are made only on request.

    Programs are folded only in a description that is otherwise too large, so others keep their ids.
    """
    if description.journal is None:
        return _encode_with_trades(description, _encode_full_circuit)
    parts = _encode_with_trades(description, _encode_short_circuit)
    is_folded = may_fold and sum(map(len, parts)) > compression.MAX_UNPACKED
    return _encode_with_trades(description, _encode_folded_circuit) if is_folded else parts


def list_execution_paths(description: Description) -> list[ExecutionPath]:
    """Return the execution paths that have a circuit, in order."""
    return [
        path
        for method in description.methods.values()
        for path in method.paths
        if isinstance(path, ExecutionPath)
    ]


_CircuitEncoder = Callable[[CircuitBytes], tuple[Any, Sequence[SizedBytes]]]
"""Returns a constraint system and its program, as one version of descriptions has them."""


@dataclass(frozen=True)
class _LazyBytes:
    size: int
    expand: Callable[[], bytes]

    def __len__(self) -> int:
        return self.size

    def __bytes__(self) -> bytes:
        return self.expand()


def _encode_full_circuit(raw: CircuitBytes) -> tuple[SizedBytes, list[SizedBytes]]:
    return _LazyBytes(raw.sizes[0], lambda: raw.r1cs), [
        _LazyBytes(raw.sizes[1], lambda: raw.program)
    ]


def _encode_short_circuit(raw: CircuitBytes) -> compact.ShortCircuit:
    return raw.short


def _encode_folded_circuit(raw: CircuitBytes) -> tuple[list[bytes], compact.Folded]:
    return raw.short[0], raw.folded


def _encode_with_trades(description: Description, encoder: _CircuitEncoder) -> list[SizedBytes]:
    trades = description.trades
    if trades is None or trades == infer_trades(description):
        return _encode_description(description, encoder)
    declaration = _TRADES_TAG, [trades.first, trades.second, *trades.actions]
    return [
        _encode_cbor_header(_ARRAY, 3),
        *map(codec.encode, declaration),
        *_encode_description(description, encoder),
    ]


def _split_off_trades(value: Any) -> tuple[Any, Trades | None]:
    """Split a decoded description into its body and its `Trades` declaration, if any."""
    if value[0] != _TRADES_TAG:
        return value, None
    _, names, rest = value
    return rest, Trades(*map(_read_identifier, names))


def _encode_description(description: Description, encoder: _CircuitEncoder) -> list[SizedBytes]:
    header: list[Any] = [
        1,
        description.name,
        [_encode_coin_class(coin) for coin in description.coins],
        description.escrow and _encode_coin_class(description.escrow),
        [_encode_token_ref(token) for token in description.tokens],
        [_encode_method(method, encoder) for method in description.methods.values()],
    ]
    circuits = description.compiled.circuits.values()
    # only an app with app fields has this last part, so that other apps keep their ids
    apps = [
        [name, app_class, description.app_rules[name]]
        for name, app_class in description.apps.items()
    ]
    apps += [
        ["", app_class, description_hash] for app_class, description_hash in description.children
    ]
    parts: list[SizedBytes] = [
        _encode_cbor_header(_ARRAY, len(header) + 1 + bool(apps)),
        *map(codec.encode, header),
        _encode_cbor_header(_ARRAY, len(circuits)),
    ]
    for circuit in circuits:
        metadata = circuit.name, circuit.constraints, circuit.wires, circuit.facts, circuit.private
        parts += [_encode_cbor_header(_ARRAY, len(metadata) + 2), *map(codec.encode, metadata)]
        r1cs, program = encoder(circuit.raw)
        parts += (
            _encode_byte_string([r1cs])
            if encoder is _encode_full_circuit
            else _encode_byte_strings(r1cs)
        )
        parts += (
            _encode_byte_strings(program)
            if encoder is _encode_folded_circuit
            else _encode_byte_string(program)
        )
    parts += [codec.encode(apps)] if apps else []
    if description.journal is None:  # these apps keep version 1, and so their ids
        return parts
    paths = list_execution_paths(description)
    accesses = [journal_bytes.write_accesses(path.accesses) for path in paths]
    trailer = journal_bytes.write_journal(description.journal), accesses
    version = 3 if any(map(_has_merged_branches, paths)) else 2  # its accesses may have conditions
    version = _FOLDED_VERSION if encoder is _encode_folded_circuit else version
    return [
        _encode_cbor_header(_ARRAY, 4),
        codec.encode(version),
        *parts,
        *map(codec.encode, trailer),
    ]


def _has_merged_branches(path: ExecutionPath) -> bool:
    return any(claim.message == BRANCH_MESSAGE for claim in path.claims)


def _encode_cbor_header(major: int, length: int) -> bytes:
    """Return the start of a CBOR string or array: an integer with another major type."""
    raw = codec.encode(length)
    return bytes([major << 5 | raw[0]]) + raw[1:]


def _encode_byte_string(parts: Sequence[SizedBytes]) -> list[SizedBytes]:
    return [_encode_cbor_header(_BYTES, sum(map(len, parts))), *parts]


def _encode_byte_strings(items: Sequence[SizedBytes]) -> list[SizedBytes]:
    return [
        _encode_cbor_header(_ARRAY, len(items)),
        *(part for item in items for part in _encode_byte_string([item])),
    ]


def _list_circuit_slots(value: Any) -> list[tuple[Any, int, int]]:
    """Return each row that has a circuit, with the indexes of its constraints and its program."""
    methods, circuits = (value if value[0] == 1 else value[1])[5:7]
    view_paths = (path for method in methods for path in method[5] if len(path) > 2 and not path[1])
    return [(circuit, 5, 6) for circuit in circuits] + [(path, 14, 13) for path in view_paths]


def _read_circuits(value: Any) -> None:
    """Replace each constraint system by its `CircuitBytes` and its number of wires, in place.

    All circuits are measured before the first is expanded, and only one is expanded at a time.
    """
    version = value[0]
    slots = _list_circuit_slots(value)
    budget = compact.ExpansionBudget()
    for row, r1cs_index, program_index in slots:
        r1cs = row[r1cs_index]
        program = _decode_program(version, row[program_index])
        row[program_index] = None
        if version == 1:
            row[r1cs_index] = PackedBytes(r1cs, program)
        else:
            row[r1cs_index] = ShortBytes(r1cs, program, budget.measure_circuit(r1cs, program))
    for row, r1cs_index, _ in slots:
        row[r1cs_index] = row[r1cs_index], _validate_and_count_wires(row[r1cs_index])


def _validate_and_count_wires(raw: CircuitBytes) -> int:
    r1cs = raw.r1cs
    wires = native.r1cs_info(r1cs).wires
    raw.sha256 = sha256_chunks([r1cs])
    del r1cs
    _ = raw.digest  # expands the program, which may be malformed
    return wires


def _decode_program(version: int, value: Any) -> Any:
    return compact.Folded(*value) if version == _FOLDED_VERSION else value


def extract_circuits(decoded: Any) -> dict[str, tuple[Any, Any]]:
    """Return each action's constraints and program from a locally cached description."""
    value, _ = _split_off_trades(decoded)
    circuits = (value, value[1])[value[0] > 1][6]
    return {
        name: (r1cs, _decode_program(value[0], program)) for name, *_, r1cs, program in circuits
    }


def write_path(path: ExecutionPath) -> list[Any]:
    """Return an execution path of an action as plain data, without its circuit."""
    return [_encode_path(path, _encode_full_circuit), journal_bytes.write_accesses(path.accesses)]


def read_path(value: Any, circuit: CompiledCircuit, journal: Journal | None) -> ExecutionPath:
    """The reverse of `write_path`, for the user's own cache. The circuit is not checked."""
    encoded_path, accesses = value
    return _MethodReader({}, journal, iter([accesses])).read_execution_path(
        encoded_path, circuit.raw, circuit.wires
    )


def parse(raw: bytes, bundle: Bundle) -> Description:
    """Read the description of this bundle's app. Raises `DecodeError`."""
    return parse_with_value(raw, bundle)[0]


def parse_with_value(raw: bytes, bundle: Bundle) -> tuple[Description, Any]:
    """As `parse`. Also returns the decoded value, in which each circuit is a `CircuitBytes`."""
    if hashlib.sha256(raw).digest() != bundle.about:
        raise DecodeError(
            "hash mismatch: an app's description is not the one that its bundle names"
        )
    try:
        value = codec.decode(raw, max_bytes=compression.MAX_UNPACKED, max_items=codec.MAX_ITEMS)
        body, trades = _split_off_trades(value)
        description = _decode_description(body, bundle, _read_circuits)
        well_formed.check_description(description)
        return attach_trades(description, trades), value
    except GrailError as exc:
        raise DecodeError(f"an app's description: {exc}") from exc
    except Exception as exc:  # a stranger's value can have any shape
        raise DecodeError(f"an app's description is malformed: {exc}") from exc


def read_checked_value(
    value: Any, bundle: Bundle, decode_circuit: Callable[[Any], CircuitBytes]
) -> Description:
    """Read a value of `parse_with_value` from the user's own cache, without its slow checks."""

    def decode_circuits(body: Any) -> None:
        for row, index, _ in _list_circuit_slots(body):
            encoded, wires = row[index]
            row[index] = decode_circuit(encoded), wires

    body, trades = _split_off_trades(value)
    return attach_trades(_decode_description(body, bundle, decode_circuits), trades)


def _decode_description(
    body: Any, bundle: Bundle, read_circuits: Callable[[Any], None]
) -> Description:
    journal = None
    accesses = []
    value = body
    if body[0] in (2, 3, _FOLDED_VERSION):
        _, value, section, accesses = body
        journal = journal_bytes.read_journal(section, bundle.main_kind.fields, _read_identifier)
    version, name, coins, escrow, tokens, methods, circuits, *optional = value
    [section] = optional or [[]]
    apps = [entry for entry in section if entry[0]]
    children = tuple(
        (_read_identifier(app_class), description_hash)
        for field, app_class, description_hash in section
        if not field
    )
    if len(children) != len(bundle.children):
        raise DecodeError("the number of child apps does not match the bundle")
    if version != 1:
        raise DecodeError(f"got version {version}, expected 1 to {_FOLDED_VERSION}")
    if len(coins) > MAX_KINDS:
        raise DecodeError(f"got {len(coins):,} classes of coins, expected at most {MAX_KINDS}")
    read_circuits(body)
    compiled = {}
    for action, constraints, wires, facts, private, (raw, _), _ in circuits:
        files = KnownFiles.of(raw)
        compiled[_read_printable_string(action)] = CompiledCircuit(
            name=action,
            constraints=constraints,
            wires=wires,
            facts=tuple(facts),
            private=tuple(private),
            free=(),
            digest=files.digest,
            vk=bundle.action(action).vk,
            _files=files,
            key_file=get_key_file(bundle, action),
        )
    reader = _MethodReader({entry[0]: entry[5] for entry in circuits}, journal, iter(accesses))
    classes = tuple(map(_read_coin_class, coins))
    if any(classes[number].fields != kind.fields for number, kind in bundle.kinds.items()):
        raise DecodeError("a coin's fields do not match the bundle")
    if any(dict(classes[0].fields)[field] != "id" for field, _, _ in apps):
        raise DecodeError("a field that refers to an app does not have the type id")
    methods_by_name = {method[0]: reader.method(method) for method in methods}
    class_shapes = {(kind, len(coin.fields)) for kind, coin in enumerate(classes)}
    all_paths = [path for method in methods_by_name.values() for path in method.paths]
    for path in all_paths:
        if not isinstance(path, ExecutionPath):
            continue
        output_shapes = [(coin.kind, len(coin.fields)) for coin in path.coins]
        if output_shapes[0][0] or not class_shapes.issuperset(output_shapes):
            raise DecodeError(
                "an execution path outputs no main UTXO, or a coin of an unknown class"
            )
    return Description(
        class_name(name),
        classes,
        None if escrow is None else _read_coin_class(escrow),
        tuple(_read_token_ref(token) for token in tokens),
        methods_by_name,
        CompiledApp(name, bundle, compiled),
        journal,
        apps={field: _read_identifier(app_class) for field, app_class, _ in apps},
        app_rules={field: description_hash for field, _, description_hash in apps},
        children=children,
    )


# ---------------------------------------------------------------------- writing


def _encode_pairs(values: Sequence[tuple[Any, Any]]) -> list[list[Any]]:
    return [list(pair) for pair in values]


def _encode_coin_class(coin: CoinClass) -> list[Any]:
    return [coin.name, _encode_pairs(coin.fields), list(coin.means)]


def _encode_fact(fact: Fact) -> list[Any]:
    return [int(fact.number), *map(_encode_token_ref, fact.args)]


def _encode_token_ref(ref: Any) -> Any:
    if isinstance(ref, TokenOf):
        return [_encode_pairs(ref.terms)]
    if isinstance(ref, NextRef):
        return [ref.kind, ref.j, ref.field, OUT]
    return [ref.kind, ref.j, ref.field] if isinstance(ref, FieldRef) else ref


def _encode_method(method: Method, encoder: _CircuitEncoder) -> list[Any]:
    paths: list[list[Any]] = []
    for path in method.paths:
        if isinstance(path, FailingPath):
            paths.append([path.answers, path.message])
        else:
            paths.append(_encode_path(path, encoder))
    counts = [[name, _encode_token_ref(ref)] for name, ref in method.counts.items()]
    parameters = _encode_pairs(list(method.parameters.items()))
    defaults = _encode_pairs(list(method.defaults.items()))
    # Only a method that needs these parts has them, so that other apps keep their ids.
    optional: list[Any] = [defaults] if method.defaults or method.private else []
    if method.private:
        optional.append(list(method.private))
    return [method.name, method.is_action, method.about, parameters, counts, paths, *optional]


def _encode_input(entry: Input) -> object:
    if isinstance(entry, Fact):
        return _encode_fact(entry)
    if isinstance(entry, tuple):
        fact, element = entry
        return [_encode_fact(fact), element]
    return entry


def _encode_claim(claim: Claim) -> list[Any]:
    sides = [[role, name, _encode_pairs(terms)] for role, name, terms in claim.sides]
    return [claim.first, claim.message, sides]


def _encode_output_coin(coin: CoinAfter) -> list[Any]:
    fields = [_encode_pairs(terms) for terms in coin.fields]
    return [coin.kind, fields, _encode_token_amounts(coin.units), _encode_pairs(coin.sats)]


def _encode_path(path: ExecutionPath, encoder: _CircuitEncoder) -> list[Any]:
    # an action's program and constraints are in the list of circuits
    r1cs, program = (b"", []) if path.action else encoder(path.raw)
    inputs = [_encode_input(entry) for entry in path.inputs]
    claims = [_encode_claim(claim) for claim in path.claims if claim.first < path.own]
    coins = [_encode_output_coin(coin) for coin in path.coins]
    payments = [
        [
            _encode_pairs(payment.to),
            _encode_token_amounts(payment.units),
            _encode_pairs(payment.sats),
        ]
        for payment in path.payments
    ]
    payouts = [
        [_encode_token_amounts(payout.units), _encode_pairs(payout.sats)] for payout in path.payouts
    ]
    encoded: list[Any] = [
        path.answers,
        path.action,
        inputs,
        path.own,
        path.branch_constraints,
        claims,
        coins,
        payments,
        payouts,
        _encode_pairs(path.minted),
        _encode_pairs(path.burned),
        _encode_result(path),
        sorted(map(int, path.reads)),
        list(program) if isinstance(program, compact.Folded) else b"".join(map(bytes, program)),
        bytes(r1cs) if encoder is _encode_full_circuit else r1cs,
    ]
    # These bytes are hashed into the app's id, so a path without links gets no item for them.
    if path.links:
        encoded.append(write_links(path.links))
    return encoded


def _encode_result(path: ExecutionPath) -> list[Any] | None:
    if path.answer is None:
        return None
    if isinstance(parse_result_type(path.answer_type), Results):
        return [path.answer_type, *map(_encode_pairs, path.results)]
    return [
        *([] if path.answer_type in IMPLICIT_RESULT_TYPES else [path.answer_type]),
        *_encode_pairs(path.answer),
    ]


def _encode_token_amounts(units: Sequence[tuple[Any, Any]]) -> list[Any]:
    return [[_encode_token_ref(ref), _encode_pairs(terms)] for ref, terms in units]


# ---------------------------------------------------------------------- reading


def _read_printable_string(value: Any) -> str:
    if not isinstance(value, str) or not value.isprintable():
        raise DecodeError("a name is not a printable string")
    return value


def _read_identifier(value: Any) -> str:
    """Check that the name of a field, a coin or an action is a Python identifier.

    Wallets show these names to users. A name with spaces, or the name "holds", could imitate other
    text that a wallet shows, such as the list of what a coin holds.
    """
    if not isinstance(value, str) or not value.isidentifier() or value == "holds":
        raise DecodeError(f"invalid identifier, a name that no class can have: {value!r:.40}")
    return value


def _read_token_ref(value: Any) -> Any:
    if isinstance(value, list) and value[3:] == [OUT]:
        return NextRef(*value[:3])
    return FieldRef(*value) if isinstance(value, list) else _read_printable_string(value)


@dataclass(frozen=True)
class _MethodReader:
    unused: dict[str, tuple[CircuitBytes, int]]
    """The circuits that no execution path has yet. A wallet loads a circuit for each path, so
    paths that shared one would multiply the limit on the size of all circuits."""
    journal: Journal | None
    accesses: Iterator[Any]
    """For each execution path in turn, its reads and writes of maps."""

    def method(self, value: Any) -> Method:
        name, is_action, docstring, parameters, counts, encoded_paths, *optional = value
        paths = tuple(self._read_any_path(path) for path in encoded_paths)
        type_names = {
            _read_identifier(parameter): _read_printable_string(type_)
            for parameter, type_ in parameters
        }
        amount_tokens = {
            _read_printable_string(parameter): _read_token_ref(ref) for parameter, ref in counts
        }
        [default_pairs] = optional[:1] or [[]]
        [private_names] = optional[1:] or [[]]
        private = tuple(map(_read_identifier, private_names))
        if not type_names.keys() >= set(private):
            raise DecodeError("a private parameter is not a parameter of its method")
        defaults = {_read_identifier(parameter): int(number) for parameter, number in default_pairs}
        for parameter, number in defaults.items():
            type_ = parse_parameter_type(type_names.get(parameter, ""))
            if isinstance(type_, Scalar) and number >> type_.bits:
                raise DecodeError(f"the default of {parameter} does not fit its type")
        return Method(
            _read_identifier(name),
            is_action is True,
            str(docstring),
            type_names,
            amount_tokens,
            paths,
            defaults,
            private=private,
        )

    def _read_any_path(self, value: Any) -> ExecutionPath | FailingPath:
        if len(value) == 2:
            return FailingPath(tuple(value[0]), str(value[1]), "", 0)
        action = value[1]
        if action and action not in self.unused:
            raise DecodeError("an execution path's circuit is missing, or is already in use")
        return self.read_execution_path(value, *(self.unused.pop(action) if action else value[14]))

    def read_execution_path(self, value: Any, raw: CircuitBytes, wires: int) -> ExecutionPath:
        (
            branch_results,
            action,
            inputs,
            own_constraints,
            branch_constraints,
            claims,
            coins,
            payments,
            payouts,
            *rest,
        ) = value
        minted, burned, encoded_result, reads, _, _, *links = rest
        result_type_name, result_terms = _read_result(encoded_result)

        def read_terms(value: Any) -> tuple[tuple[int, int], ...]:
            pairs = tuple((int(wire), int(factor)) for wire, factor in value)
            if any(not 0 <= wire < wires for wire, _ in pairs):
                raise DecodeError("a value refers to a wire that the circuit does not have")
            return pairs

        def read_amounts(value: Any) -> tuple[tuple[Any, tuple[tuple[int, int], ...]], ...]:
            return tuple((read_token(ref), read_terms(amount)) for ref, amount in value)

        def read_token(ref: Any) -> Any:
            is_chosen = isinstance(ref, list) and len(ref) == 1
            return TokenOf(read_terms(ref[0])) if is_chosen else _read_token_ref(ref)

        def read_claim(value: Any) -> Claim:
            first, message, raw_sides = value
            sides = tuple((role, name, read_terms(terms)) for role, name, terms in raw_sides)
            return Claim(first, "", 0, str(message), sides)

        def read_coin(value: Any) -> CoinAfter:
            kind, raw_fields, holdings, sats = value
            fields = tuple(map(read_terms, raw_fields))
            return CoinAfter(kind, fields, read_amounts(holdings), read_terms(sats))

        def read_payment(value: Any) -> PaymentOut:
            payee, units, sats = value
            return PaymentOut(read_terms(payee), read_amounts(units), read_terms(sats))

        accesses: tuple[Access, ...] = ()
        if self.journal is not None:
            accesses = journal_bytes.read_accesses(
                next(self.accesses, None), self.journal, read_terms
            )
        return ExecutionPath(
            answers=tuple(branch_results),
            action=action,
            inputs=tuple(map(_read_input, inputs)),
            own=own_constraints,
            branch_constraints=tuple(branch_constraints),
            claims=tuple(map(read_claim, claims)),
            coins=tuple(map(read_coin, coins)),
            payments=tuple(map(read_payment, payments)),
            payouts=tuple(Payout(read_amounts(units), read_terms(sats)) for units, sats in payouts),
            minted=read_terms(minted),
            burned=read_terms(burned),
            answer=read_terms(result_terms[0]) if result_terms else None,
            more_answers=tuple(map(read_terms, result_terms[1:])),
            answer_type=result_type_name,
            reads=frozenset(map(Name, reads)),
            raw=raw,
            accesses=accesses,
            links=read_links(links[0], read_terms) if links else NO_LINKS,
        )


def _read_result(value: Any) -> tuple[str, list[Any]]:
    """Return the type of a result, and the terms of each of its values."""
    if not value or not isinstance(value[0], str):
        return "", [] if value is None else [value]
    text, *rest = value
    if not isinstance(type_ := parse_result_type(text), Results):
        return _read_identifier(text), [rest]
    if not len(rest) == type_.count or len(list(iter_leaves(type_.parts))) > MAX_RESULTS:
        raise DecodeError("a result's values do not match its type")
    return text, rest


def _read_coin_class(value: Any) -> CoinClass:
    name, fields, type_names = value
    coin = CoinClass(
        _read_identifier(name),
        tuple((_read_identifier(f), t) for f, t in fields),
        tuple(map(_read_printable_string, type_names)),
    )
    lengths = Counter[str]()
    for (field, stored_type), type_, list_name in zip(
        coin.fields, coin.types, coin.lists, strict=True
    ):
        if find_scalar(type_.name) and type_.stored_as != stored_type:
            raise DecodeError(f"{field} is shown as a {type_.name}, but is not stored as one")
        if list_name:  # a view shows the items under the list's name, in place of their own names
            if field != f"{_read_identifier(list_name)}_{lengths[list_name]}" or list_name in dict(
                coin.fields
            ):
                raise DecodeError(f"{field} is shown as an item of {list_name}, but is not one")
            lengths[list_name] += 1
    high_piece_count = len(list_high_piece_fields(coin.means))
    positions = [position for position, meaning in enumerate(coin.means) if meaning == HIGH]
    are_adjacent = not positions or positions[-1] - positions[0] == len(positions) - 1
    if len(positions) != high_piece_count or not are_adjacent:
        raise DecodeError(f"{coin.name} has high-order words that do not match its fields")
    return coin


def _read_input(value: Any) -> Input:
    if not isinstance(value, list):
        return value if value is None else _read_printable_string(value)
    if isinstance(value[0], list):
        fact = _read_input(value[0])
        element = value[1]
        assert isinstance(fact, Fact)  # the inner list begins with a number
        return fact, int(element)
    number, *args = value
    arguments = (_read_token_ref(arg) if isinstance(arg, list) else arg for arg in args)
    return Fact(Name(number), tuple(arguments))
