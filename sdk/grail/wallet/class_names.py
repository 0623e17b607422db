"""The names that the members of a class gave to their wallets, tokens and apps.

Each name ends in its giver's name: `POOL@ann` is the pool that the student ann called POOL, and
`alice@ann` is her wallet alice. Her wallet ann is `@ann`. A local name cannot contain `@`, so a
classmate's name never takes the place of one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from grail.crypto.schnorr import tagged_hash
from grail.errors import DecodeError, GrailError
from grail.protocol.charms.app import App

FILE = "class-names.json"
"""The file in a network's folder. `grail devnet share` writes it, and students get a copy."""

NAME = re.compile(r"[A-Za-z0-9._-]{0,32}@[a-z0-9][a-z0-9_-]{0,31}")


@dataclass(frozen=True)
class ClassNames:
    """The script of each wallet, and the id of each token or app, by name."""

    wallets: Mapping[str, bytes] = field(default_factory=dict)
    tokens: Mapping[str, App] = field(default_factory=dict)

    def serialize(self) -> bytes:
        """Return the content of the file."""
        wallets = {name: script.hex() for name, script in self.wallets.items()}
        tokens = {name: str(app) for name, app in self.tokens.items()}
        return json.dumps({"wallets": wallets, "tokens": tokens}).encode()

    @classmethod
    def parse(cls, raw: bytes | None) -> ClassNames:
        """Read the file. Without a file, there are no names. Raises `DecodeError`."""
        if raw is None:
            return cls()
        try:
            body = json.loads(raw)
            wallets = {name: bytes.fromhex(text) for name, text in body["wallets"].items()}
            tokens = {name: App.from_text(text) for name, text in body["tokens"].items()}
        except (
            ValueError,
            LookupError,
            AttributeError,
            TypeError,
            RecursionError,
            GrailError,
        ) as e:
            raise DecodeError(f"{FILE}: not a list of names", hint="delete this file") from e
        if not all(map(NAME.fullmatch, [*wallets, *tokens])):
            raise DecodeError(f"{FILE}: a name is not of the form NAME@STUDENT", hint="delete it")
        return cls(wallets, tokens)


def qualify_with_student(name: str, student: str, *, wallet: bool = False) -> str:
    """The name by which the class knows a student's token, app or wallet."""
    return f"@{student}" if wallet and name == student else f"{name}@{student}"


def hash_wallet_claim(student_id: str, name: str) -> bytes:
    """The digest that a wallet's key signs, so that only its owner can name the wallet."""
    return tagged_hash("grail/class-wallet", f"{student_id} {name}".encode())
