"""All errors that the project raises. docs/reference/exceptions.md shows them as a tree."""

from __future__ import annotations

import re
import sys
import unicodedata
from collections.abc import Mapping, Sequence
from enum import StrEnum
from types import MappingProxyType
from typing import Any, Self


class GrailError(Exception):
    """Any error of the project. `str(error)` says what happened, and `hint` what to do next."""

    _error_code = ""

    details: Mapping[str, str] = MappingProxyType({})
    """The values behind the message, by name, for programs. Amounts are in smallest units."""

    def __init__(self, message: str, *, hint: str = "") -> None:
        super().__init__(message)
        self.hint = hint

    def with_code(self, code: str, /, **details: object) -> Self:
        """Set `error_code`, add `details`, and return this error. No detail may be a secret."""
        self.error_code = code
        self.details = {**self.details, **{name: str(value) for name, value in details.items()}}
        return self

    @property
    def error_code(self) -> str:
        """A stable name of the cause, for programs. It is empty for less common errors."""
        return self._error_code or self._get_default_code()

    @error_code.setter
    def error_code(self, code: str) -> None:
        self._error_code = code

    def _get_default_code(self) -> str:
        return ""

    @property
    def hint(self) -> str:
        """What to do next. It is empty if there is nothing to do."""
        return self._hint

    @hint.setter
    def hint(self, text: str) -> None:
        self._hint = text
        self.__notes__ = [f"hint: {text}"] if text else []

    def __reduce__(self) -> tuple[Any, ...]:
        """Let pickle skip `__init__`, which in some subclasses needs more than a message."""
        return _made_again, (type(self), self.args), vars(self)

    def _repr_html_(self) -> str:
        # imported here because only notebooks need it
        from grail.markup import card, page, tag

        said = {name: getattr(self, name, "") for name in ("operator", "got", "expected", "hint")}
        rows = [(name, str(value)) for name, value in said.items() if value]
        rows += getattr(self, "replies", {}).items()
        kind = type(self).__name__
        message = tag("span", str(self).removeprefix(f"{kind}: "))
        return page(
            card.heading(kind, card.badge("error", "bad"), message), card.pad(card.pairs(rows))
        )


def _made_again(kind: type[GrailError], args: tuple[Any, ...]) -> GrailError:
    """Unpickle an error. Afterwards pickle sets its other attributes."""
    error = kind.__new__(kind)
    error.args = args
    return error


class NotOnThisNetwork(GrailError, AttributeError):
    """This kind of network does not have the call. The message names the kinds that have it."""

    _error_code = "not_on_this_network"


class InvalidInput(GrailError, ValueError):
    """A value from the caller cannot be used."""

    # Test networks set this to the name that they lack, so that pytest can say how to get it.
    missing_operator: str = ""

    # Wallets set this to a name that a new token or app cannot have, so that a replay can say why.
    taken_name: str = ""


class WrongArguments(InvalidInput, TypeError):
    """A call lacks an argument, or an argument has a wrong type, such as a wallet as the amount."""


class DecodeError(InvalidInput):
    """Bytes or text are not in the expected format."""


class Truncated(DecodeError):
    """The data ends before the value is complete."""


class TrailingBytes(DecodeError):
    """There are more bytes after the end of the value."""


class TooDeep(DecodeError):
    """The data is nested too deeply."""


class TooLarge(DecodeError):
    """The data is longer than the limit."""


class TooNew(DecodeError):
    """A newer version of the project wrote the data, in a format that this version cannot read."""

    @classmethod
    def check(cls, what: object, found: object, known: int | str) -> None:
        """Raise `TooNew` if the format `found` ends in a higher version number than `known`."""
        number, newest = (str(each).rpartition("/")[2] for each in (found, known))
        if number.isdecimal() and len(number) < 10 and int(number) > int(newest):
            raise cls(
                f"{what}: made by a newer version of Grail Pro (format {found}, not {known})",
                hint="use the newer version; nothing was changed or deleted",
            )


class DuplicateKey(DecodeError):
    """A map has the same key twice."""


class NotCanonical(DecodeError):
    """The value can be decoded, but these bytes are not its canonical encoding."""


class Indefinite(NotCanonical):
    """A CBOR string, array or map does not begin with its length."""


class TooManyTokens(InvalidInput):
    """The coins that a call needs hold more other tokens than a transaction has room for.

    `coins` are the outpoints of these coins, and `tokens` the tokens that the call needs from them.
    """

    _error_code = "too_many_tokens"

    coins: tuple[Any, ...] = ()
    tokens: tuple[Any, ...] = ()


class InsufficientFunds(InvalidInput):
    """The wallet has too few units of a token, or too few spendable sats.

    `token` is the token's name, or its id, or "sats". `missing` is the shortfall in the smallest
    units, without the fee for spending further coins. They are "" and None if they are not known.
    """

    _error_code = "insufficient_funds"

    # Older pickles have neither attribute.
    token = ""
    missing: int | None = None

    def __init__(
        self,
        message: str,
        *,
        hint: str = "",
        token: str = "sats",  # noqa: S107 -- not a password
        missing: int | None = None,
    ) -> None:
        super().__init__(message, hint=hint)
        self.token = token
        self.missing = missing


class WouldBurn(InvalidInput):
    """The transaction would destroy charms (tokens or app states), without being asked to."""


class KeysRefused(InvalidInput):
    """The network does not accept an app's Groth16 keys, so the wallet pays nothing into the app.

    `rule` is "SingleParty" for keys that one party made, and "PublicSeed" for the keys of the
    public seed in a bundle that claims a ceremony.
    """

    def __init__(self, rule: str, message: str, *, hint: str = "") -> None:
        super().__init__(f"{rule}: {message}", hint=hint)
        self.rule = rule


class Incorrect(GrailError):
    """Evidence, such as a proof or a signature, is invalid."""


class ProofInvalid(Incorrect):
    """A Groth16 proof is invalid."""


class SignatureInvalid(Incorrect):
    """A Schnorr signature is invalid."""


class SimulationDiffers(Incorrect):
    """In a replay, a real network gave another result than the simulation."""


class PartInvalid(Incorrect):
    """The operators with the numbers `seats` sent an invalid part of a shared key or signature."""

    def __init__(self, seats: Sequence[int], message: str) -> None:
        self.seats = tuple(seats)
        who = f"seat {', '.join(map(str, self.seats))}: " if self.seats else ""
        super().__init__(f"{who}{message}")


class RuleBroken(Incorrect):
    """The rule with the name `rule` is broken. `got` and `expected` never contain secrets."""

    def __init__(
        self, rule: str, message: str, *, got: str = "", expected: str = "", hint: str = ""
    ) -> None:
        super().__init__(f"{rule}: {message}", hint=hint)
        self.rule = rule
        self.detail = message
        self.got = got
        self.expected = expected


class AttestationInvalid(RuleBroken):
    """An attestation document is invalid. docs/internals/attestation.md lists the checks."""


class LinkInvalid(RuleBroken):
    """The other end of a link is not the expected enclave, or somebody has changed its message.

    `rule` is the name of the failed check. docs/internals/attestation.md lists the checks. The
    link has ended, and a new handshake is needed.
    """


class PasskeyInvalid(RuleBroken):
    """A passkey's answer is invalid. docs/how-to/passkey-recovery.md lists the checks."""


class CeremonyInvalid(RuleBroken):
    """A key of a ceremony, or its powers of tau, cannot be used.

    docs/internals/ceremony-checks.md lists the checks.

    `file` is the file's path. If one contribution is false, `number` is its place in the key, from
    1, and `contributor` the name that it shows. `reason` is the message without these.
    """

    def __init__(
        self,
        rule: str,
        message: str,
        *,
        file: str = "",
        number: int | None = None,
        contributor: str = "",
        hint: str = "",
    ) -> None:
        by = f" by {contributor!r:.80}" if contributor else ""
        parts = (escaped(file), f"contribution {number}{by}" if number else "", message)
        super().__init__(rule, ": ".join(filter(None, parts)), hint=hint)
        self.reason = message
        self.file = file
        self.number = number
        self.contributor = contributor


class FoundingInvalid(RuleBroken):
    """A card, charter, invite, notice or proposal is false. `rule` names the failed check."""


class SpellIncorrect(RuleBroken):
    """A spell, the part of a transaction that says where its charms go, breaks a protocol rule."""


class RefusalKind(StrEnum):
    """Why an app refuses a call. Each member equals its name in lower case."""

    RULE = "rule"
    """A rule of the app, such as a `require`, and any cause without a kind of its own."""
    UNDERFLOW = "underflow"
    """An unsigned number would be negative."""
    OVERFLOW = "overflow"
    """A number is too large for its field, or for the circuit."""
    DIVISION = "division"
    """A divisor is 0, or so small that the quotient is too large."""
    AMOUNT = "amount"
    """A coin would hold more than 64 bits of a token or of sats."""
    MAP_FULL = "map_full"
    """A map or a set has no room for another key."""
    UNKNOWN_TOKEN = "unknown_token"  # noqa: S105 -- no password
    """A token is none of the app's tokens."""


_KIND_CODES = {
    RefusalKind.RULE: "rule_failed",
    RefusalKind.DIVISION: "division_by_zero",
    RefusalKind.AMOUNT: "overflow",
}
"""The error code of each kind whose code is not its own value."""


class Unsatisfied(GrailError):
    """The values of a circuit do not satisfy a constraint.

    `file` and `line` are the place in the app's code that created the constraint. `values` are the
    numbers in the constraint.
    """

    kind = RefusalKind.RULE
    """Why the call is refused. Programs use this, since the wording of a message may change."""

    ending: tuple[Any, ...] = ()
    """Identifies the rule of an app that refused a call, for the coverage of tests."""

    stated: tuple[Any, ...] = ()
    """That rule's message as the app's description has it, with its file and line."""

    call: Any = None
    """The call that an app has refused, for `explanation`, debuggers and `net.trace`."""

    def _get_default_code(self) -> str:
        return _KIND_CODES.get(self.kind, self.kind.value)

    @property
    def explanation(self) -> str:
        """The app's statement with the values of its operands and locals, if its class is known."""
        return "" if self.call is None else str(self.call.explanation)

    @property
    def __notes__(self) -> list[str]:
        """A traceback shows these. The call runs again only when they are first read.

        `pytest.raises(match=..)` gets no explanation, so that a pattern can end with `$`.
        """
        notes: list[str] = vars(self).setdefault("_notes", [])
        caller = sys._getframe().f_back  # noqa: SLF001 -- None for an uncaught error
        if caller is not None and caller.f_code.co_name.endswith("stringify_exception"):
            return [each for each in notes if each.startswith("hint: ")]
        if self.explanation and self.explanation not in notes:
            notes.insert(0, self.explanation)
        return notes

    @__notes__.setter
    def __notes__(self, notes: list[str]) -> None:
        self._notes = notes

    def __init__(
        self,
        message: str,
        *,
        file: str = "",
        line: int = 0,
        values: Mapping[str, int] | None = None,
        hint: str = "",
    ) -> None:
        super().__init__(message, hint=hint)
        self.file = file
        self.line = line
        self.values = dict(values or {})


class AmountTooLarge(Unsatisfied, InvalidInput):
    """An action would leave more than 64 bits of a token or of sats in one coin."""

    kind = RefusalKind.AMOUNT


def escaped(text: str) -> str:
    """Write line breaks, control characters and invisible marks as Python's escape sequences.

    A stranger's text then cannot control a terminal, forge lines, or reverse the text after it.
    Spaces of all widths stay, and so do the joiners that emoji and some scripts need.
    """
    if text.isprintable():
        return text
    hidden = {"Cc", "Cf", "Cs", "Zl", "Zp"}
    return "".join(
        ascii(c)[1:-1] if unicodedata.category(c) in hidden and c not in "\u200c\u200d" else c
        for c in text
    )


def one_line(text: str) -> str:
    """Replace line breaks and control characters, so that a stranger's text cannot forge lines."""
    return text if text.isprintable() else "".join(c if c.isprintable() else "?" for c in text)


class Refused(GrailError):
    """An operator refused a request.

    `operator` is the operator's key or name. `rule` names the rule that the request broke. If
    `operator` is set, `str(error)` is one printable line that also shows `got` and `expected`.
    """

    def __init__(
        self,
        rule: str,
        message: str,
        *,
        operator: str = "",
        got: str = "",
        expected: str = "",
        hint: str = "",
    ) -> None:
        text = f"{rule}: {message}"
        if operator:
            for name, value in (("got", got), ("expected", expected)):
                if value and not re.search(rf"(?<!\w){re.escape(value)}(?!\w)", message):
                    text += f"; {name} {value}"
            text = one_line(text)
        super().__init__(text, hint=hint)
        self.operator = operator
        self.rule = rule
        self.detail = message
        self.got = got
        self.expected = expected

    def _get_default_code(self) -> str:
        return {"StaleTip": "conflict", "PriceUnfair": "unfair_price"}.get(self.rule, "")


class QuorumNotReached(Refused):
    """Too few operators gave the same answer. `replies` has each operator's answer."""

    _error_code = "quorum_not_reached"

    def __init__(
        self, rule: str, message: str, *, replies: Mapping[str, str], hint: str = ""
    ) -> None:
        super().__init__(rule, message, hint=hint)
        self.replies = dict(replies)


class LimitMissed(Refused):
    """A trade was not sent: its result or its deadline is beyond the user's limit.

    `rule` is "StaleTip".
    """

    _error_code = "limit_missed"

    def __init__(self, rule: str, message: str, *, is_deadline: bool = False, **facts: str) -> None:
        super().__init__(rule, message, **facts)
        if is_deadline:
            self.error_code = "deadline_passed"
        self.args = (f"LimitMissed: {message}",)


class Superseded(GrailError):
    """A transaction cannot confirm on this chain: `winner` (a txid) has spent its input."""

    _error_code = "superseded"

    def __init__(self, message: str, *, winner: str, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.winner = winner


class Reorganised(GrailError):
    """A reorganisation, a rival or a revert has undone actions of an app that were already read."""

    _error_code = "reorganized"


class Misbehaved(GrailError):
    """A peer has violated the protocol. `evidence` proves this to third parties."""

    def __init__(
        self, message: str, *, culprits: Sequence[str], evidence: bytes = b"", hint: str = ""
    ) -> None:
        super().__init__(message, hint=hint)
        self.culprits = tuple(culprits)
        self.evidence = evidence


class Unavailable(GrailError):
    """A node or an operator did not answer in time, or a file could not be written."""

    _error_code = "unavailable"

    is_node = False
    """Whether the cause is a Bitcoin node."""
    faults = ""
    """If no host delivers a file, what each host did."""


class ChainFull(Unavailable):
    """A chain of unconfirmed transactions has reached its limit. The next block makes room."""

    _error_code = "chain_full"


class CoinsTaken(Unavailable):
    """Another call, perhaps in another program, is spending the same coins of this wallet."""

    _error_code = "coins_in_use"


class NodeError(Unavailable):
    """The Bitcoin node answered with an error. `code` is the error code of its RPC interface."""

    is_node = True

    def __init__(self, message: str, *, code: int = 0, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.code = code


class NodeUnfit(Unavailable):
    """A Bitcoin node cannot be used, for example because it relays no large OP_RETURN outputs."""

    is_node = True


class SourceUnfit(Unavailable):
    """A source of randomness repeats itself, never changes its value, or returns too few bytes."""


class StoreTaken(Unavailable):
    """This enclave must stop, because another enclave of its operator has taken over the store."""
