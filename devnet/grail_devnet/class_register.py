"""Decides which names the students of a shared network get, and keeps their results.

A student's name belongs to the first student who asks for it. A wallet is named only with its key's
signature. A token or an app is named only by the student whose coin created it.
"""

from __future__ import annotations

import secrets
from datetime import UTC, datetime
from itertools import count
from typing import Annotated

import msgspec

from grail.bitcoin import taproot
from grail.bitcoin.network import REGTEST
from grail.bitcoin.tx import Tx
from grail.crypto import schnorr
from grail.errors import GrailError, InvalidInput, Refused
from grail.protocol.charms.app import App, identity_of
from grail.storage import class_list
from grail.storage.class_list import ExerciseName, Progress, Student
from grail.storage.store import FAUCET, Store
from grail.types import XOnlyKey
from grail.user_input.name_checks import describe_non_ascii, fold_lookalikes
from grail.user_input.short_repr import format_input
from grail.wallet import account, class_names, names
from grail.wallet.class_names import ClassNames, hash_wallet_claim, qualify_with_student
from grail.wallet.names import Labels
from grail.wallet.payee import map_scripts_to_names

TEACHER = "teacher"

MAX_NAMES = 100
"""Maximum number of wallets, of tokens, and of exercises that are kept for one student."""

MAX_RENAMES = 5


class WalletClaim(msgspec.Struct):
    """A wallet's name, its internal key, and the key's signature of `hash_wallet_claim`."""

    name: str
    key: bytes
    signature: bytes


class TokenClaim(msgspec.Struct):
    """A token's name and id. Output `vout` of the transaction `parent` gave it its identity."""

    name: str
    token: str
    parent: bytes
    vout: Annotated[int, msgspec.Meta(ge=0)]


class StudentReport(msgspec.Struct):
    """A student's names and results. `known` is the hash of the student's copy of all names."""

    name: str | None = None
    wallets: Annotated[list[WalletClaim], msgspec.Meta(max_length=MAX_NAMES)] = []
    tokens: Annotated[list[TokenClaim], msgspec.Meta(max_length=MAX_NAMES)] = []
    results: Annotated[dict[ExerciseName, Progress], msgspec.Meta(max_length=MAX_NAMES)] = {}
    known: str | None = None


class ClassRegister:
    """The students of a class. `generation` is the id in `class_list.GENERATION_FILE`."""

    def __init__(self, store: Store, zkbtc: App) -> None:
        self.store = store
        self.students = class_list.read_students(store)
        self._labels = Labels(store, zkbtc)
        self._faucet = account.Account.find(store, FAUCET, REGTEST)
        self.generation = store.read(class_list.GENERATION_FILE) or secrets.token_bytes(8)
        store.write(class_list.GENERATION_FILE, self.generation)

    def is_stale(self) -> bool:
        """Whether a saved state has replaced the files that this register has read."""
        return self.store.read(class_list.GENERATION_FILE) != self.generation

    def enroll_student(self, student_id: str, name: str | None = None) -> Student:
        """Add or rename a student if necessary, and return the student.

        Raises `InvalidInput` for a malformed name, and `Refused` if it is somebody else's.
        """
        student = self.students.get(student_id)
        if student is not None and name in {None, student.name}:
            return student
        taken_names = {
            fold_lookalikes(used_name): used_name
            for other_id, classmate in self.students.items()
            for used_name in classmate.names
            if other_id != student_id
        } | {TEACHER: TEACHER}
        if name is None:
            default_names = (f"student-{number}" for number in count(len(self.students) + 1))
            name = next(
                candidate
                for candidate in default_names
                if fold_lookalikes(candidate) not in taken_names
            )
        if not account.NAME.fullmatch(name):
            raise InvalidInput(
                f"name: got {format_input(name, 40)}{describe_non_ascii(name)}",
                hint='use 1 to 32 of a-z, 0-9, dash and underscore, as in name="ann"',
            )
        if similar_name := taken_names.get(fold_lookalikes(name)):
            raise Refused(
                "NameTaken",
                f"the name {similar_name} is already taken in this class",
                hint="choose another name, for example with a letter of your surname",
            )
        if student is None:
            student = Student([], datetime.now(UTC).isoformat(timespec="seconds"))
        elif name not in student.names and len(student.names) > MAX_RENAMES:
            raise Refused("QuotaExceeded", f"you have changed your name {MAX_RENAMES} times")
        student.names = [*(old_name for old_name in student.names if old_name != name), name]
        return self.students.setdefault(student_id, student)

    def record_report(self, student_id: str, report: StudentReport) -> Student:
        """Store a student's results, and the wallet and token names with valid proofs."""
        student = self.enroll_student(student_id, report.name)
        for wallet in report.wallets:
            _store_within_quota(
                student.wallets, wallet.name, _verify_wallet_claim(student_id, wallet)
            )
        for token in report.tokens:
            _store_within_quota(student.tokens, token.name, _verify_token_claim(student, token))
        for exercise, progress in report.results.items():
            if exercise in student.results or len(student.results) < MAX_NAMES:
                student.results[exercise] = max(progress, student.results.get(exercise, progress))
        return student

    def save(self) -> bytes:
        """Write the files that have changed, and return the content of the names file."""
        self._labels.read()
        wallets = {
            qualify_with_student(name, TEACHER, wallet=True): script
            for script, name in map_scripts_to_names(self.store, REGTEST).items()
        }
        if self._faucet is not None:
            wallets[qualify_with_student(self._faucet.name, TEACHER)] = self._faucet.script
        tokens = {
            qualify_with_student(name, TEACHER): app for name, app in self._labels.own.items()
        }
        for student in self.students.values():
            for name, script in student.wallets.items():
                wallets[qualify_with_student(name, student.name, wallet=True)] = bytes.fromhex(
                    script
                )
            for name, token in student.tokens.items():
                tokens[qualify_with_student(name, student.name)] = App.from_text(token)
        files = {
            class_list.FILE: class_list.serialize_students(self.students),
            class_names.FILE: ClassNames(wallets, tokens).serialize(),
        }
        for file, raw in files.items():
            if self.store.read(file) != raw:
                self.store.write(file, raw)
        return files[class_names.FILE]


def _store_within_quota(entries: dict[str, str], name: str, value: str | None) -> None:
    if value is not None and (name in entries or len(entries) < MAX_NAMES):
        entries[name] = value


def _verify_wallet_claim(student_id: str, claim: WalletClaim) -> str | None:
    """The script of a wallet in hex, or None unless its key signed the claim."""
    if not account.NAME.fullmatch(claim.name):
        return None
    try:
        key = XOnlyKey(claim.key)
        schnorr.verify(key, hash_wallet_claim(student_id, claim.name), claim.signature)
    except GrailError:
        return None
    return taproot.output(key).script_pubkey.hex()


def _verify_token_claim(student: Student, claim: TokenClaim) -> str | None:
    """The id of a token, or None unless a coin of the student's wallets created it."""
    try:
        token, parent = App.from_text(claim.token), Tx.parse(claim.parent)
    except GrailError:
        return None
    is_creator = (
        claim.vout < len(parent.outputs)
        and parent.outputs[claim.vout].script.hex() in student.wallets.values()
        and identity_of(parent.outpoint(claim.vout)) == token.identity
    )
    # A tag may be any character. One that cannot be encoded would block every later `save`.
    is_printable = token.tag.isprintable() and names.NAME.fullmatch(claim.name)
    return str(token) if is_creator and is_printable else None
