"""A cache on disk of the spells that a user's connections have verified. Enclaves have none.

`charms.rules.correct()` is a pure function. The cache has a hash of its arguments for each spell
that passed all rules. So an entry stays true whatever happens to the chain. Failures are not
cached.

There is one file for each network and version of the code. A file that is missing, damaged or not
writable only costs time. The files are in the user's cache folder and not in a network's folder,
because saved states are shared, and a forged entry would make a wallet show forged tokens.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from itertools import islice
from pathlib import Path

from grail import codec
from grail.bitcoin.network import Network
from grail.contract.circuits.compiler import compute_compiler_digest
from grail.contract.circuits.key_cache import Cache
from grail.errors import InvalidInput, Unavailable
from grail.protocol.charms.app import canonical
from grail.protocol.charms.case import SpellCase, Verify
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.roster_record import roster_state
from grail.protocol.charms.rule import SpellRule
from grail.protocol.charms.rules import RULES
from grail.protocol.charms.spell_rules import bundle_mismatch
from grail.storage.private_files import cache_root, ensure_private_folder
from grail.storage.sdk_files import has_changed_since_import
from grail.zk import groth16

MAX_SPELLS = 100_000
"""Maximum number of entries in a file. Each connection verifies the spells beyond it again."""

MAX_FILES = 16
"""Maximum number of files. Those that were used least recently are deleted."""

_KEY_SIZE = 32

_PACKAGE = Path(__file__).parents[1]

_SOURCES = (
    "*.py",
    "bitcoin/**/*.py",
    "crypto/**/*.py",
    "protocol/charms/**/*.py",
    "runtime/*.py",
    "wallet/spell_cache.py",
    "zk/*.py",
)
"""The code on which a verdict depends."""


class SpellCache:
    """The verified spells in one file. `rules` gives the verdicts of `RULES`, and caches them."""

    def __init__(self, files: Cache, network: Network, code_digest: bytes) -> None:
        self.rules = (SpellRule("AllRules", (), self._check_spell),)
        self._files = files
        self._code_digest = code_digest
        self._name = f"{hashlib.sha256(code_digest + network.id).hexdigest()}.spells"
        self._verified = set(self._read_keys())
        self._used: dict[bytes, None] = {}  # an ordered set
        self._has_unsaved_keys = False

    def _check_spell(self, case: SpellCase) -> None:
        if not _is_real_verifier(case.verify):  # the one argument that cannot be hashed
            _check_all_rules(case)
            return
        key = _hash_case(case, self._code_digest)
        if key in self._verified:
            # The key fixes the hashes of the bundles, but this connection may lack a bundle.
            bundle_mismatch.check(case)
        else:
            _check_all_rules(case)
            self._verified.add(key)
            self._has_unsaved_keys = True
        self._used[key] = None

    def save(self) -> None:
        """Add the new entries to the file, if it can be written.

        The file is replaced atomically and never locked. If two processes save at the same moment,
        the next connection verifies the spells that one of them would have added.
        """
        if not self._has_unsaved_keys:
            return
        self._has_unsaved_keys = False
        # A full file drops the entries of abandoned chains first.
        keys = self._used | dict.fromkeys(self._read_keys())
        with suppress(InvalidInput, OSError):
            if _has_code_changed():
                return
            self._files.store(self._name, b"".join(islice(keys, MAX_SPELLS)))
            self._delete_old_files()

    def _read_keys(self) -> list[bytes]:
        content = self._files.load(self._name) or b""
        return [content[at : at + _KEY_SIZE] for at in range(0, len(content), _KEY_SIZE)]

    def _delete_old_files(self) -> None:
        paths = sorted(self._files.folder.glob("*.spells"), key=lambda p: p.lstat().st_mtime_ns)
        for path in paths[:-MAX_FILES]:
            path.unlink(missing_ok=True)


def open_spell_cache(network: Network) -> SpellCache | None:
    """Open the user's cache for a network.

    Returns None if it can have no private folder, or if the code changed while this process ran.
    """
    try:
        folder = ensure_private_folder(cache_root() / "spells")
        code_digest = _hash_code()
        if _has_code_changed():  # after hashing, so that a change in between is noticed
            return None
        return SpellCache(Cache(folder), network, code_digest)
    except (InvalidInput, OSError, Unavailable):
        return None


def _is_real_verifier(verify: Verify) -> bool:
    """Go by where it was defined: a user's test may patch it before this module is imported."""
    return getattr(verify, "__globals__", None) is vars(groth16)


def _check_all_rules(case: SpellCase) -> None:
    for rule in RULES:
        rule.check(case)


def _hash_case(case: SpellCase, code_digest: bytes) -> bytes:
    """Hash all that the rules read. The txid is enough, because they ignore witnesses."""
    network = case.network
    record = case.known_record
    arguments = [
        bytes(case.tx.txid),
        [_describe_prevout(prevout) for prevout in case.prevouts],
        [record.zkbtc.identity, record.zkbtc.vk],
        [[epoch.start, *roster_state(epoch.roster)] for epoch in record.epochs],
        [network.id, network.chain.name, network.k, network.staleness],
    ]
    return hashlib.sha256(code_digest + codec.encode(arguments)).digest()


def _describe_prevout(prevout: Prevout) -> list[object]:
    charms = [[*app.to_cbor(), canonical(data)] for app, data in prevout.charms.items()]
    return [prevout.sats, prevout.script, charms]


def _list_sources() -> list[Path]:
    return [path for pattern in _SOURCES for path in sorted(_PACKAGE.glob(pattern))]


def _has_code_changed() -> bool:
    return has_changed_since_import([*_list_sources(), *_PACKAGE.glob("_native*")])


def _hash_code() -> bytes:
    hasher = hashlib.sha256(
        compute_compiler_digest()
    )  # it covers the Rust extension and Python's version
    for path in _list_sources():
        hasher.update(hashlib.sha256(path.read_bytes()).digest())
    return hasher.digest()
