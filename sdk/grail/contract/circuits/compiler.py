"""Compiles an app's class to its bundle and its circuits, and makes proofs.

The Groth16 keys are derived from a seed, so they are the same on every machine. Anybody who knows
the seed can forge proofs. So the bundle marks its trusted setup as `single_party` (threat Z8 in
docs/internals/threats.md). `keys.zkeys` gives a compiled app the keys of a ceremony instead.

Circuits and keys are cached on disk, so that later programs start faster. For the project's own
apps, the cache key is a hash of all source files. Other apps may depend on files that the compiler
does not know. Their cache key is a hash of their constraints (`execution.app_cache`).
"""

from __future__ import annotations

import hashlib
import secrets
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial
from pathlib import Path

from grail import codec, native
from grail.contract.circuits.circuit_bytes import CircuitBytes, TracedBytes
from grail.contract.circuits.key_cache import Cache
from grail.contract.circuits.keys.key_file import DEVNET_SETUP, KeyFile, ZkeyProver, make_seed_setup
from grail.contract.circuits.simulator import SharingSimulator
from grail.contract.circuits.zkapp import TracedAction, ZkApp, program_inputs, trace
from grail.crypto.schnorr import tagged_hash
from grail.display import Cell, Table
from grail.display.progress import show_waiting_line
from grail.errors import DecodeError, InvalidInput, SpellIncorrect, Unsatisfied
from grail.protocol.charms.bundle import Bundle
from grail.runtime.code_origin import (
    Origin,
    find_origin,
)
from grail.runtime.copying import Immutable
from grail.storage.sdk_files import has_changed_since_import
from grail.zk import groth16

PACKAGE = Path(__file__).parents[2]

_KEY_BYTES_PER_CONSTRAINT = 750
"""About how much memory a loaded proving key takes. That is more than its circuit takes."""

LARGE_CIRCUIT_BYTES = 10_000_000
"""From this size of a constraint system on, its proving key takes seconds to make."""

_LARGE_KEY_NOTICE = "making a large proving key (only once); grail.local(proofs=False) skips this"

Private = Mapping[str, int | Sequence[int]]
"""Private inputs by name. The value is a list if the action declares several inputs under one name.
"""


class Files:
    """The circuit and the keys of one action. They come from the cache, or are made anew.

    `trace` makes the circuit, which is slow. It is called only if the cache lacks the circuit, or
    to find the line of a rule that fails.
    """

    def __init__(self, trace: Callable[[], TracedAction], seed: bytes, cache: Cache) -> None:
        self._trace = trace
        self._setup_seed = seed
        self._cache = cache

    @cached_property
    def traced(self) -> TracedAction:
        """The action's circuit with its source lines."""
        return self._trace()

    @cached_property
    def raw(self) -> CircuitBytes:
        """The circuit's bytes, which are made when they are needed."""
        return TracedBytes(self.traced.circuit)

    @property
    def made(self) -> tuple[bytes, bytes]:
        """The constraint system and the witness program, which computes a witness from inputs."""
        return self.raw.r1cs, self.raw.program

    @property
    def digest(self) -> bytes:
        """The hash that identifies the circuit, over its constraints and witness program."""
        return self.raw.digest

    def _hash_r1cs(self, r1cs: bytes) -> bytes:
        """Return the SHA-256 of a constraint system. That of this circuit is computed once."""
        is_own = "raw" in vars(self) and r1cs is vars(self.raw).get("r1cs")
        return self.raw.sha256 if is_own else hashlib.sha256(r1cs).digest()

    def circuit(self, digest: bytes) -> tuple[bytes, bytes]:
        """Return constraint system and witness program, from the cache if it has them."""
        if "raw" not in vars(self):
            parts = [self._cache.load(f"{digest.hex()}.{kind}") for kind in ("r1cs", "gwp")]
            if parts[0] is not None and parts[1] is not None:
                self.raw = CircuitBytes(parts[0], parts[1])
            else:
                self.keep()
        return self.made

    def keep(self) -> None:
        """Store the circuit in the cache, for other processes."""
        name = self.digest.hex()
        for kind, part in zip(("r1cs", "gwp"), self.made, strict=True):
            self._cache.store(f"{name}.{kind}", part)

    def explain(self, inputs: Sequence[int]) -> None:
        """Raise `Unsatisfied` with file, line and values if these inputs break a constraint."""
        self.traced.circuit.solve(inputs)

    def circuit_seed(self, r1cs: bytes) -> bytes:
        """Return the seed for the secrets of this circuit's setup."""
        return self._derive_seed(self._hash_r1cs(r1cs))

    def _derive_seed(self, sha256: bytes) -> bytes:
        return tagged_hash("grail/setup", sha256 + self._setup_seed)

    def compiled(self) -> CompiledCircuit:
        """Trace the action and make its verifying key, without serializing all constraints."""
        traced = self.traced
        raw = self.raw
        assert isinstance(raw, TracedBytes)  # nothing has loaded the circuit from the cache
        return CompiledCircuit(
            name=traced.spec.name,
            constraints=len(traced.circuit.constraints),
            wires=traced.circuit.n_wires,
            facts=traced.facts,
            private=traced.private,
            free=traced.free,
            digest=None,
            vk=groth16.verifying_key(
                raw.build_public_r1cs(), self._derive_seed(raw.sha256), sha256=raw.sha256
            ),
            _files=self,
        )

    def pk(self, r1cs: bytes, *, anew: bool = False) -> bytes:
        """Return the proving key. If the cache lacks the key, making it takes a second."""
        return self._load_or_make_proving_key(r1cs, self._hash_r1cs(r1cs), regenerate=anew)

    def _load_or_make_proving_key(
        self, r1cs: bytes, sha256: bytes, *, regenerate: bool = False
    ) -> bytes:
        seed = self._derive_seed(sha256)
        # Releases up to 0.15.0 keep keys of another form here, under the tag "grail/keys".
        name = f"{tagged_hash('grail/row-keys', _hash_native_extension() + seed).hex()}.pk"
        pk = None if regenerate else self._cache.load(name)
        if pk is None:
            is_large = len(r1cs) >= LARGE_CIRCUIT_BYTES
            with show_waiting_line(_LARGE_KEY_NOTICE) if is_large else nullcontext():
                pk, _ = groth16.setup(r1cs, seed, sha256=sha256)
            self._cache.store(name, pk)
        return pk

    def vk(self, r1cs: bytes) -> bytes:
        """Return the circuit's verifying key."""
        sha256 = self._hash_r1cs(r1cs)
        return groth16.verifying_key(r1cs, self._derive_seed(sha256), sha256=sha256)

    def load_prover(self) -> groth16.Prover:
        """Load the circuit with its proving key. A cached key that is damaged is made anew."""
        r1cs, program = self.made
        sha256 = self.raw.sha256
        try:
            return groth16.Prover(r1cs, self._load_or_make_proving_key(r1cs, sha256), program)
        except DecodeError:
            return groth16.Prover(
                r1cs, self._load_or_make_proving_key(r1cs, sha256, regenerate=True), program
            )

    def simulator(self, r1cs: bytes, vk: bytes, program: bytes) -> groth16.Simulator:
        """Return the circuit's simulator, which makes proofs from the secrets of the setup."""
        seed = self.circuit_seed(r1cs)
        return groth16.Simulator(r1cs, vk, program, seed, sha256=self._hash_r1cs(r1cs))


class KnownFiles(Files):
    """An action's circuit that was received as data, without the app's Python code."""

    def __init__(self, r1cs: bytes, program: bytes) -> None:
        self.raw = CircuitBytes(r1cs, program)
        self._setup_seed = DEVNET_SETUP
        self._cache = Cache()

    @staticmethod
    def of(raw: CircuitBytes) -> KnownFiles:
        """Wrap a circuit's bytes, which may be in any encoding."""
        files = KnownFiles(b"", b"")
        files.raw = raw
        return files

    def explain(self, inputs: Sequence[int]) -> None:  # noqa: ARG002
        """Raise `Unsatisfied` without a line, because the source is not available."""
        raise Unsatisfied("the transaction breaks a rule of the app")


class _LazyDigest:
    """A field with a circuit's digest. If it is given as None, reading it computes the digest.

    That expands and hashes the witness program, which neither an id nor a call needs.
    """

    def __get__(self, circuit: CompiledCircuit | None, _owner: type) -> bytes:
        if circuit is None:
            raise AttributeError("digest")  # tells `dataclass` that the field has no default
        digest: bytes | None = vars(circuit)["digest"]
        return circuit.raw.digest if digest is None else digest

    def __set__(self, circuit: CompiledCircuit, digest: bytes | None) -> None:
        vars(circuit)["digest"] = digest


@dataclass(frozen=True)
class CompiledCircuit(Immutable):
    """The circuit of one action, with its verifying key. Large parts are loaded when needed.

    - `facts`, `private`: the inputs' names, in order. Facts are numbers read from the transaction.
    - `free`: the facts that no constraint uses, each with the reason.
    - `key_file`: the proving key from a ceremony, or None if the key is derived from a seed.
    """

    name: str
    constraints: int
    wires: int
    facts: tuple[str, ...]
    private: tuple[str, ...]
    free: tuple[tuple[str, str], ...]
    digest: _LazyDigest = _LazyDigest()
    vk: bytes  # type: ignore[misc]  # mypy takes the descriptor for a default
    _files: Files  # type: ignore[misc]
    key_file: KeyFile | None = None

    @property
    def raw(self) -> CircuitBytes:
        """The circuit's bytes, their hashes and their compact encoding."""
        if "raw" not in vars(self._files):
            self._files.circuit(self.digest)
        return self._files.raw

    @property
    def traced(self) -> TracedAction:
        """The circuit with its source lines, if the app's Python code is available."""
        return self._files.traced

    @property
    def r1cs(self) -> bytes:
        """The constraint system (iden3 `.r1cs`)."""
        return self.raw.r1cs

    @property
    def program(self) -> bytes:
        """The program that computes a witness, in the format GWP1 of `grail.zk.program`."""
        return self.raw.program

    @property
    def pk(self) -> bytes:
        """The proving key: a `.zkey` file if it comes from a ceremony."""
        return self._files.pk(self.r1cs) if self.key_file is None else self.key_file.read()

    @property
    def is_loaded(self) -> bool:
        """Whether the proving key is in memory."""
        return "prover" in self.raw.forms if self.key_file is None else "_zkey" in vars(self)

    def load(self, zkey: bytes) -> None:
        """Check and load the key of a ceremony. Raises `Incorrect` or `DecodeError`."""
        assert self.key_file is not None  # keys from a seed have no file
        vars(self)["_zkey"] = self.key_file.prover(zkey, self.r1cs, self.program)

    @cached_property
    def _zkey(self) -> ZkeyProver:
        """A ceremony's key stays loaded, because this machine may have no other copy."""
        assert self.key_file is not None
        return self.key_file.prover(self.pk, self.r1cs, self.program)

    @property
    def prover(self) -> groth16.Prover | ZkeyProver:
        """The circuit loaded for proving. A seed's cached key that is damaged is made anew."""
        if self.key_file is not None:
            return self._zkey
        size = self.raw.loaded_size + _KEY_BYTES_PER_CONSTRAINT * self.constraints
        return self.raw.forms.get("prover", self._files.load_prover, size)

    @cached_property
    def simulator(self) -> groth16.Simulator:
        """The circuit loaded for tests, which forge proofs quickly with the setup's secrets."""
        return SharingSimulator(self.raw, self.vk, self._files._derive_seed(self.raw.sha256))  # noqa: SLF001 -- of this module

    def inputs(self, digest: bytes, facts: Sequence[int], private: Private) -> list[int]:
        """Return the witness program's inputs in order. Raises: InvalidInput for wrong inputs."""
        return program_inputs(self.facts, self.private, digest, facts, private)

    def witness(self, inputs: Sequence[int]) -> bytes:
        """Return a witness (iden3 `.wtns`) that satisfies all constraints.

        Keep the witness secret: it contains the private inputs.

        Raises: Unsatisfied with the line of the app's code; InvalidInput for wrong inputs.
        """
        wtns = native.program_run(self.program, inputs)
        if native.r1cs_check(self.r1cs, wtns) is not None:
            self.explain(inputs)
        return wtns

    def explain(self, inputs: Sequence[int]) -> None:
        """Raise `Unsatisfied` with file, line and values if these inputs break a constraint."""
        self._files.explain(inputs)


@dataclass(frozen=True, repr=False)
class CompiledApp(Table, Immutable):
    """A compiled app: its bundle for verifiers, and its circuits for provers.

    A `simulated` app, for tests, forges its proofs with the secrets of the trusted setup. Such a
    proof takes a millisecond, and every verifier accepts it. The constraints are still checked.
    Nobody has the secrets of a ceremony, so its proofs are always real.

    On a network with a seed, `proof_seed` makes each proof the same in every run.
    """

    _may_omit_rows = False

    name: str
    bundle: Bundle
    circuits: Mapping[str, CompiledCircuit]
    simulated: bool = False
    proof_seed: bytes | None = None

    @property
    def vk(self) -> bytes:
        """The hash of the bundle, a part of the app's id. Despite its name, it is not a key."""
        return self.bundle.vk

    def _title(self) -> str:
        return f"app {self.name}"

    def _id(self) -> str:
        return self.vk.hex()

    def _head(self) -> Sequence[str]:
        return ("action", "constraints", "facts", "private inputs")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (circuit.name, circuit.constraints, len(circuit.facts), len(circuit.private))
            for circuit in self.circuits.values()
        ]

    def report(self) -> str:
        """Describe the bundle as text: each action's size, and the facts without a constraint."""
        lines = [f"{self.name} {self.vk.hex()}"]
        if self.bundle.setup.single_party:
            lines.append("single-party keys: the party that created them can forge proofs")
        for circuit in self.circuits.values():
            lines.append(
                f"{circuit.name}: {circuit.constraints} constraints, {len(circuit.facts)} facts, "
                f"{len(circuit.private)} private inputs"
            )
            lines += [f"  free: {fact}, {reason}" for fact, reason in circuit.free]
        return "\n".join(lines)

    def prove(
        self,
        action: str,
        digest: bytes,
        facts: Sequence[int],
        private: Private | None = None,
        *,
        explain: bool = True,
    ) -> bytes:
        """Return a proof (128 bytes) that the action's rule holds for these facts.

        The proof is valid only with this `digest`, a hash that ties it to one transaction.

        Raises: Unsatisfied with file and line of the app's code, and the values there, when a
        constraint fails; InvalidInput when inputs are missing, unknown or out of range. Finding
        the line can take seconds; with `explain=False`, the error does not have it.
        """
        circuit = self._get_circuit(action)
        inputs = circuit.inputs(digest, facts, private or {})
        simulated = self.simulated and circuit.key_file is None
        try:
            prover = circuit.simulator if simulated else circuit.prover
            result = prover.prove(inputs, seed=self.proof_seed)
        except Unsatisfied as exc:
            failure = exc
        else:
            return result.proof
        if explain:
            circuit.explain(inputs)  # if it accepts these inputs, the cached circuit is wrong
        raise failure

    def check(
        self, action: str, digest: bytes, facts: Sequence[int], private: Private | None = None
    ) -> None:
        """Raise the same errors as `prove()`, without making a proof."""
        circuit = self._get_circuit(action)
        inputs = circuit.inputs(digest, facts, private or {})
        if circuit.raw.loaded.run(inputs)[1] is not None:
            circuit.explain(inputs)

    def _get_circuit(self, action: str) -> CompiledCircuit:
        if action not in self.circuits:
            raise InvalidInput(f"{self.name}: got {action!r}, expected {sorted(self.circuits)}")
        return self.circuits[action]


def compile_app(
    app: type[ZkApp], *, setup_seed: bytes = DEVNET_SETUP, cache: Path | None = None
) -> CompiledApp:
    """Compile every action, and make or load its keys.

    `cache` is the folder for cached files. By default, they are in the user's cache folder.

    Raises: InvalidInput when an action leaves a fact, a private input or a comparison without a
    constraint, or a declaration is wrong; SpellIncorrect (DescriptorInvalid) when the declared
    states and actions break docs/internals/protocol.md, section 5.
    """
    store = Cache(cache)
    files = {spec: Files(partial(trace, app, spec), setup_seed, store) for spec in app.actions()}
    name = manifest_name(app, setup_seed)
    files_by_name = {spec.name: action_files for spec, action_files in files.items()}
    cached = (
        read_manifest(store.load(name), app.__name__, files_by_name.__getitem__) if name else None
    )
    if cached is not None:
        return cached
    compiled = assemble_app(
        app,
        {action: action_files.compiled() for action, action_files in files_by_name.items()},
        setup_seed,
    )
    if name and not has_compiler_changed():
        for action_files in files.values():
            action_files.keep()
        store.store(name, write_manifest(compiled))
    return compiled


def assemble_app(
    app: type[ZkApp], circuits: Mapping[str, CompiledCircuit], seed: bytes = DEVNET_SETUP
) -> CompiledApp:
    """Build a `CompiledApp` and its bundle from circuits. Raises as `compile_app` does."""
    kinds = {number: kind.to_bundle_kind() for number, kind in app.kinds().items()}
    actions = {spec.number: replace(spec, vk=circuits[spec.name].vk) for spec in app.actions()}
    bundle = Bundle(kinds, actions, make_seed_setup(seed), app.backed, children=app._children)  # noqa: SLF001
    return CompiledApp(app.__name__, Bundle.parse(bundle.serialize()), circuits)


# ---------------------------------------------------------------------- the compiled app on disk


def manifest_name(app: type, seed: bytes = DEVNET_SETUP) -> str:
    """Return an app's cache key: a hash of all sources, or "" for an app outside `grail.apps`."""
    if find_origin(app.__module__) is not Origin.SHIPPED_APP:
        return ""
    app_key = f"{app.__module__}.{app.__qualname__}\0".encode() + seed
    return f"{hashlib.sha256(compute_compiler_digest() + app_key).hexdigest()}.app"


@cache
def compute_compiler_digest() -> bytes:
    """Return a hash of the compiler and the project's apps, for use in cache keys.

    Ask `has_compiler_changed` before storing a result under such a key.
    """
    sources_hash = _hash_loaded_files(_list_compiler_sources())
    return hashlib.sha256(_hash_native_extension() + sys.version.encode() + sources_hash).digest()


def has_compiler_changed() -> bool:
    """Return whether this process may run other code than `compute_compiler_digest` stands for.

    Even a digest from before an upgrade is wrong afterwards, because modules are imported lazily.
    """
    return has_changed_since_import(_list_compiler_sources())


@cache
def _list_compiler_sources() -> Sequence[Path]:
    folders = ("apps", "protocol/charms", "contract", "crypto", "zk")
    sources = {path for folder in folders for path in (PACKAGE / folder).rglob("*.py")}
    # The compiler never imports the audit, so an edit of the audit keeps the cached circuits.
    audit_sources = set((PACKAGE / "contract/audit").rglob("*.py"))
    return (
        PACKAGE / "codec.py",
        PACKAGE / "runtime/code_origin.py",
        *sorted(sources - audit_sources),
    )


@cache
def _hash_native_extension() -> bytes:
    """Return a hash of the Rust extension, so that a new build of it makes new Groth16 keys."""
    return _hash_loaded_files(sorted(PACKAGE.glob("_native*")))


def _hash_loaded_files(files: Sequence[Path]) -> bytes:
    """Hash files of the SDK. If they have changed, return a value that no other process has."""
    with suppress(FileNotFoundError):  # an upgrade has deleted a file
        digest = _hash_files(*files)
        if not has_changed_since_import(files):  # after hashing, to notice a change in between
            return digest
    return secrets.token_bytes(32)


def _hash_files(*files: Path) -> bytes:
    """Return one hash over the names and contents of these files.

    Reading all files takes 30 ms. So the hash is cached, with the files' sizes and times as the
    cache key.
    """
    stats = [(str(path), path.stat()) for path in files]
    fingerprints = [
        (name, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns) for name, stat in stats
    ]
    store = Cache()
    name = f"{hashlib.sha256(repr(fingerprints).encode()).hexdigest()}.files"
    digest = store.load(name)
    if digest is None:
        hasher = hashlib.sha256()
        for path in files:
            hasher.update(path.relative_to(PACKAGE).as_posix().encode() + b"\0")
            with path.open("rb") as file:
                hasher.update(hashlib.file_digest(file, "sha256").digest())
        digest = hasher.digest()
        store.store(name, digest)
    return digest


def write_manifest(compiled: CompiledApp) -> bytes:
    """Serialize a compiled app for the cache, without its circuits and keys."""
    circuits = {
        circuit.name: [
            circuit.constraints,
            circuit.wires,
            list(circuit.facts),
            list(circuit.private),
            [list(pair) for pair in circuit.free],
            circuit.digest,
        ]
        for circuit in compiled.circuits.values()
    }
    return codec.encode([compiled.bundle.serialize(), circuits])


def read_manifest(
    raw: bytes | None, name: str, files: Callable[[str], Files]
) -> CompiledApp | None:
    """Return the cached app, or None if it is missing or if another version wrote it."""
    if raw is None:
        return None
    try:
        serialized, entries = codec.decode(raw)
        bundle = Bundle.parse(serialized)
        circuits = {}
        for action in bundle.actions.values():
            constraints, wires, facts, private, free, digest = entries[action.name]
            circuits[action.name] = CompiledCircuit(
                name=action.name,
                constraints=constraints,
                wires=wires,
                facts=tuple(facts),
                private=tuple(private),
                free=tuple((label, reason) for label, reason in free),
                digest=digest,
                vk=action.vk,
                _files=files(action.name),
            )
    except (DecodeError, SpellIncorrect, KeyError, TypeError, ValueError):
        return None  # written by another version, or damaged: compile again
    return CompiledApp(name, bundle, circuits)
