"""Caches the compiled execution paths of apps, so that an edit compiles only what it has changed.

Before each compilation, the app's methods run on symbolic values. These trial runs are quick,
because they skip the proofs of maps and the checks of signatures. A path's cache key is a hash of
all that its trial recorded. So a changed constant changes the key, wherever the constant comes
from. Files and line numbers are not in the key: a path that has only moved gets its new lines.

On disk, each path has a small file, which names the compressed description that has its circuit.
After an edit, `sim.check()` stores a partial description, which has only the new circuits.
"""

from __future__ import annotations

import hashlib
import marshal
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary, WeakSet

from grail import codec
from grail.contract.circuits import memory
from grail.contract.circuits.circuit_bytes import (
    CircuitBytes,
    PackedBytes,
    ShortBytes,
    TracedBytes,
    sha256_chunks,
)
from grail.contract.circuits.compiler import (
    CompiledCircuit,
    Files,
    KnownFiles,
    compute_compiler_digest,
    has_compiler_changed,
)
from grail.contract.circuits.key_cache import Cache
from grail.contract.circuits.zkapp import TracedAction
from grail.contract.compiled import app_bytes, compression
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.maps.journal import Journal
from grail.contract.language.doubts import Doubt, Flaw
from grail.errors import DecodeError, GrailError, InvalidInput, TooLarge
from grail.runtime.code_origin import (
    OURS,
    Origin,
    find_origin,
)
from grail.zk.circuit import Circuit

if TYPE_CHECKING:  # every connection loads this module, and few need the tracer
    from grail.contract.execution.merging.plan import MergePlan
    from grail.contract.execution.plain.summary import ClassSummary
    from grail.contract.execution.traced.call import TracedCall

SourceLine = tuple[str, int]

NO_LINE: SourceLine = ("", 0)

MAX_ESTIMATE_SHARE = 0.75
"""Above this share of its limit, a compressed size is measured, since an estimate may be low."""

UnreachedGoals = Sequence[tuple[str, str]]
"""The method and the description of each goal that a class's samples have missed."""

SampleFindings = tuple[UnreachedGoals, Sequence[Doubt]]

Retrace = Callable[[], TracedAction]
"""Traces an execution path again, to find the source line of a rule that does not hold."""


@dataclass(frozen=True)
class PathFingerprint:
    """The cache key of an execution path, and the source lines of its rules.

    The key is empty if the path must not be cached.
    """

    key: str
    lines: tuple[SourceLine, ...]

    @classmethod
    def of(
        cls, path: ExecutionPath, circuit: Circuit, call: TracedCall, dependencies: object
    ) -> PathFingerprint:
        """Fingerprint a trial run. `dependencies` has what else the circuit depends on.

        The key includes the hash of the SDK's sources, so it covers the SDK's checks that the run
        skipped. A change to any other check would go unnoticed, so such a path gets no key.
        """
        distinct_lines = dict.fromkeys((claim.file, claim.line) for claim in path.claims)
        lines = {line: index for index, line in enumerate(distinct_lines)}
        owners = [type(getattr(check, "__self__", None)) for check, _ in call.left_out]
        checks = [check for check, _ in call.left_out]
        if not all(
            find_origin(definition.__module__) in (*OURS, Origin.BUILT_IN)
            for definition in owners + checks
        ):
            return cls("", tuple(lines))
        skipped = []
        for owner, (check, arguments) in zip(owners, call.left_out, strict=True):
            argument_terms = [argument.terms for argument in arguments]
            skipped.append((owner.__qualname__, check.__qualname__, argument_terms))
        claims = [
            (claim.first, lines[claim.file, claim.line], claim.message, claim.sides)
            for claim in path.claims
        ]
        effects = call.changes_supply, sorted(call.taken.items()), call.list_cross_app_facts()
        hasher = hashlib.sha256(compute_compiler_digest())
        hasher.update(
            repr((dependencies, replace(path, reads=frozenset()), sorted(path.reads))).encode()
        )
        hasher.update(repr((effects, path.accesses, skipped)).encode())
        # Up to version 2, equal data has equal bytes, whatever else refers to its parts.
        hasher.update(marshal.dumps((claims, circuit.outline()), 2))  # type: ignore[arg-type]
        return cls(hasher.hexdigest(), tuple(lines))


@dataclass(frozen=True)
class CompiledPath:
    """An execution path of an action, with its circuit and its verifying key.

    - `ignored_comparisons`: for each line with a comparison, whether this path ignores the result.
    - `unused`: the parameters that this path ignores.
    """

    fingerprint: PathFingerprint
    execution_path: ExecutionPath
    circuit: CompiledCircuit
    ignored_comparisons: Mapping[SourceLine, bool]
    unused: frozenset[str]

    def relocate_lines(self, fingerprint: PathFingerprint, trace: Retrace) -> CompiledPath | None:
        """Return the path with the source lines of `fingerprint`, or None if one is missing."""
        if fingerprint == self.fingerprint:
            return self
        new_lines = {
            NO_LINE: NO_LINE,
            **dict(zip(self.fingerprint.lines, fingerprint.lines, strict=True)),
        }
        lines = [(claim.file, claim.line) for claim in self.execution_path.claims]
        if not new_lines.keys() >= {*lines, *self.ignored_comparisons}:
            return None
        circuit = with_cached_files(self.circuit, self.execution_path.raw, trace)
        ignored = {
            new_lines[line]: is_ignored for line, is_ignored in self.ignored_comparisons.items()
        }
        path = replace_source_lines(self.execution_path, [new_lines[line] for line in lines])
        return CompiledPath(fingerprint, path, circuit, ignored, self.unused)


@dataclass(frozen=True)
class SearchResult:
    """The choices that the compiler has found by trial and error, for one `version` of a class.

    Ids depend on the order of those trials, so no other version may start from these choices.
    """

    version: object
    removing_maps: frozenset[str]
    identity_fields: Collection[str] | None
    plans: Mapping[str, MergePlan]
    used_method_cache: bool


@dataclass(eq=False)
class CachedApp:
    """A compiled app."""

    provisional: Description
    """It may lack its hash, which is slow to compute and part of the id. Deploy `description`."""
    paths: list[CompiledPath]
    make_size_error: Callable[[str], TooLarge]
    warn_about_size: Callable[[], None]
    name: str
    packed: bytes | None = None
    fits_by_estimate: bool = False
    last_attempt_methods: Collection[str] = ()
    """The methods that have `MergePlan.is_last_attempt`. Only a whole compilation can tell."""
    warned_classes: WeakKeyDictionary[type, ClassSummary] = field(default_factory=WeakKeyDictionary)
    """Each class as it was when it got its warnings. An edit may leave the trace unchanged."""
    flaws: WeakKeyDictionary[type, list[Flaw]] = field(default_factory=WeakKeyDictionary)
    """The flaws of each of `warned_classes`. Each deploy raises them."""
    reported_classes: WeakSet[type] = field(default_factory=WeakSet)
    """The classes whose flaws have had their warnings."""
    comparisons: WeakKeyDictionary[type, dict[tuple[ClassSummary, bool], SampleFindings]] = field(
        default_factory=WeakKeyDictionary
    )
    """The results of sample calls, by the class's summary and whether they had a method cache."""
    searches: WeakKeyDictionary[type, SearchResult] = field(default_factory=WeakKeyDictionary)

    @cached_property
    def size(self) -> int:
        """The app's approximate size in memory, in bytes."""
        return estimate_app_size(self.provisional)

    @property
    def description(self) -> Description:
        """The complete description, with the app's id."""
        if self.provisional.compiled.bundle.about is None:
            self.add_hash(app_bytes.serialize_in_parts(self.provisional))
        return self.provisional

    def add_hash(self, parts: Iterable[compression.SizedBytes]) -> None:
        """Complete the description, given its serialization."""
        compiled = self.provisional.compiled
        bundle = replace(compiled.bundle, about=sha256_chunks(map(bytes, parts)))
        self.provisional = replace(self.provisional, compiled=replace(compiled, bundle=bundle))


def evict_old_apps(apps: dict[object, CachedApp], latest: CachedApp, *, is_new: bool) -> None:
    """Evict the least recently used apps. An edit unloads the circuits that it replaces."""
    capacity = memory.get_quota_bytes(memory.COMPILED_SHARE)
    version_capacity = memory.get_quota_bytes(memory.OLD_VERSIONS_SHARE)
    current_circuits = {id(path.raw) for path in app_bytes.list_execution_paths(latest.provisional)}
    for key, cached in reversed(list(apps.items())):
        if is_replaced := is_new and cached.name == latest.name:
            version_capacity -= cached.size
            for path in app_bytes.list_execution_paths(cached.provisional):
                if id(path.raw) not in current_circuits:
                    path.raw.forms.clear()
        if (is_replaced and version_capacity < 0) or (capacity := capacity - cached.size) < 0:
            apps.pop(key, None)
    if is_new:
        memory.release_free_memory()


def estimate_app_size(description: Description) -> int:
    """Return about how many bytes an app keeps in memory, without its loaded circuits."""
    first_entries = sum(len(shape.first) for shape in description.maps)
    return first_entries + sum(
        map(_estimate_path_size, app_bytes.list_execution_paths(description))
    )


def _estimate_path_size(path: ExecutionPath) -> int:
    terms = sum(len(side) for claim in path.claims for *_, side in claim.sides)
    return path.raw.kept_size + 400 * len(path.claims) + 100 * (terms + len(path.inputs))


def compile_and_drop_trace(files: Files, trace: Retrace, *, is_short: bool) -> CompiledCircuit:
    """Make a traced path's verifying key. The result keeps only the circuit's bytes."""
    if not is_short:  # the description has the whole bytes: make them once
        _ = files.made
    circuit = files.compiled()
    traced = files.raw
    assert isinstance(traced, TracedBytes)
    return with_cached_files(circuit, traced.without_trace(is_short=is_short), trace)


def with_cached_files(
    circuit: CompiledCircuit, raw: CircuitBytes, trace: Retrace
) -> CompiledCircuit:
    """Return the circuit with these bytes. `trace` finds the line of a rule that fails."""
    # Without `digest=`, `replace` would read the digest, and so compute it.
    return replace(circuit, digest=None, _files=_CachedFiles(raw, trace))


class _CachedFiles(KnownFiles):
    """A cached circuit of an app whose Python source is available."""

    def __init__(self, raw: CircuitBytes, trace: Retrace) -> None:
        super().__init__(b"", b"")
        self.raw = raw
        self._trace = trace

    @property
    def traced(self) -> TracedAction:
        """The circuit with its source lines. Raises `InvalidInput` if its class was edited."""
        return self.raw.forms.get(self._trace, self._retrace_circuit, 20 * self.raw.kept_size)

    def _retrace_circuit(self) -> TracedAction:
        traced = self._trace()
        if TracedBytes(traced.circuit) != self.raw:
            raise InvalidInput(
                f"{traced.spec.name} has changed since it was compiled", hint="compile it again"
            )
        return traced

    def explain(self, inputs: Sequence[int]) -> None:
        """Raise `Unsatisfied` with file, line and values if these inputs break a constraint."""
        try:
            circuit = self.traced.circuit
        except GrailError:
            super().explain(inputs)
        else:
            circuit.solve(inputs)


def replace_source_lines(path: ExecutionPath, lines: Iterable[SourceLine]) -> ExecutionPath:
    """Return the path with one of these lines for each of its rules."""
    claims = (
        replace(claim, file=file, line=line)
        for claim, (file, line) in zip(path.claims, lines, strict=True)
    )
    return replace(path, claims=tuple(claims))


# ---------------------------------------------------------------------- on disk


def load_packed_description(description_hash: bytes) -> bytes | None:
    """Return the compressed description with this SHA-256, or None if it is not in the cache."""
    return Cache().load(f"{description_hash.hex()}.about")


def store_app(description_hash: bytes, compressed: bytes, paths: Iterable[CompiledPath]) -> None:
    """Store an app's compressed description under a hash, and its compiled paths."""
    if has_compiler_changed():
        return
    cache = Cache()
    if load_packed_description(description_hash) is None:
        cache.store(f"{description_hash.hex()}.about", compressed)
    for path in paths:
        execution_path = path.execution_path
        circuit = path.circuit
        counts = (
            circuit.constraints,
            circuit.wires,
            execution_path.raw.sizes,
            execution_path.raw.sha256,
        )
        labels = circuit.facts, circuit.private, circuit.free
        lines = (
            path.fingerprint.lines,
            [(claim.file, claim.line) for claim in execution_path.claims],
        )
        usage = list(path.ignored_comparisons.items()), sorted(path.unused)
        encoded_path = app_bytes.write_path(execution_path), execution_path.answer_type
        value = [
            description_hash,
            circuit.name,
            circuit.vk,
            *counts,
            *labels,
            *lines,
        ]
        name = f"{path.fingerprint.key}.path"
        raw = codec.encode([*value, *usage, *encoded_path])
        if path.fingerprint.key and cache.load(name) != raw:
            cache.store(name, raw)


def store_if_small(app: CachedApp) -> bool:
    """Store an edited app's new circuits, if its compressed size is well within the limit.

    The estimate adds up all files that have its circuits. It tends to be too high: they also have
    replaced circuits, and each is compressed on its own. Returns False if it is inconclusive.
    """
    new_paths = []
    sizes: dict[bytes, int] = {}
    for path in app.paths:
        entry = Cache().load(f"{path.fingerprint.key}.path") if path.fingerprint.key else None
        if entry is None:
            new_paths.append(path)
            continue
        try:
            file_hash = codec.decode(entry, max_bytes=compression.MAX_UNPACKED)[0]
        except DecodeError:
            return False
        if file_hash not in sizes:
            sizes[file_hash] = len(load_packed_description(file_hash) or b"")
    room = MAX_ESTIMATE_SHARE * compression.MAX_PACKED - sum(sizes.values())
    if not sizes or not all(sizes.values()) or room < 0:
        return False
    circuits = {path.circuit.name: path.circuit for path in new_paths}
    compiled = replace(app.provisional.compiled, circuits=circuits)
    try:
        packed = app_bytes.compress_description(replace(app.provisional, compiled=compiled))
    except TooLarge:
        return False
    if new_paths:
        store_app(hashlib.sha256(packed).digest(), packed, new_paths)
    return len(packed) <= room


def mark_too_large(trace_hash: str) -> None:
    """Record that the circuits of a trace are too large, which only building them has shown."""
    if not has_compiler_changed():
        Cache().store(f"{trace_hash}.large", b"")


def is_marked_too_large(trace_hash: str) -> bool:
    """Return whether `mark_too_large` has recorded this trace."""
    return Cache().load(f"{trace_hash}.large") is not None


CircuitsByDescription = dict[bytes, Mapping[str, Any]]
"""The circuits of the descriptions that one compilation has read, by their hashes."""


def load_path(
    key: str, journal: Journal | None, trace: Retrace, unpacked: CircuitsByDescription
) -> CompiledPath | None:
    """Return the path with this cache key, or None if it is missing or damaged."""
    entry = Cache().load(f"{key}.path")
    if entry is None:
        return None
    try:
        description_hash, name, vk, *rest = codec.decode(entry, max_bytes=compression.MAX_UNPACKED)
        constraints, wires, sizes, sha256, facts, private, free, trial_lines, lines, *rest = rest
        ignored, unused, encoded_path, answer_type = rest
        if description_hash not in unpacked:
            unpacked[description_hash] = app_bytes.extract_circuits(
                compression.decode_trusted(load_packed_description(description_hash) or b"")
            )
        r1cs, program = unpacked[description_hash][name]
        raw = PackedBytes(r1cs, program) if journal is None else ShortBytes(r1cs, program, sizes)
        raw.sha256 = sha256
        raw.is_own = True
        labels = tuple(facts), tuple(private), tuple(map(tuple, free))
        files = _CachedFiles(raw, trace)
        circuit = CompiledCircuit(name, constraints, wires, *labels, None, vk, files)
        path = replace_source_lines(app_bytes.read_path(encoded_path, circuit, journal), lines)
        return CompiledPath(
            PathFingerprint(key, tuple(map(tuple, trial_lines))),
            replace(path, answer_type=answer_type),
            circuit,
            {tuple(line): is_ignored for line, is_ignored in ignored},
            frozenset(unused),
        )
    except (DecodeError, KeyError, TypeError, ValueError):
        return None
