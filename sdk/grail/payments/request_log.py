"""A log of how each operator answered the newest signing requests, for display.

No decision depends on this log. The operators' signatures on votes and refusals were verified when
the answers arrived.
"""

from __future__ import annotations

import json
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from types import MappingProxyType

from grail.errors import GrailError
from grail.quorum.report import LATE, LIED, REFUSED, RIVAL, SILENT, Report
from grail.storage.store import ASKED, Store

MAX_LOGGED_REQUESTS = 200
"""Maximum number of requests in the log. The oldest one is deleted first."""

YES = "yes"
NOT_NEEDED = "not needed"

IT_WORKED = "it worked"
WAS_REFUSED = "refused"
UNANSWERED = "unanswered"

VERDICT_LABELS = {LATE: NOT_NEEDED, SILENT: "no answer", LIED: "a false answer"}


@dataclass(frozen=True, slots=True)
class LoggedRequest:
    """A request, and the operators' answers.

    - `outcome`: why the request was not signed, or empty if it was signed.
    - `votes`, `signatures`: for each operator, "yes" or the reason why it gave no vote or
      signature.
    - `refusals`: for each operator that refused, the rule and the reason.
    - `at`: the time, in seconds since 1970.
    - `shares`: each signer's signature shares in hexadecimal, one for each input that the operators
      signed.
    - `theft`: how an attempted theft ended. Its `outcome` counts the votes, even if it worked.
    - `broken_rules`: the rules that such a theft breaks.
    """

    what: str
    txid: str
    outcome: str
    votes: Mapping[str, str]
    signatures: Mapping[str, str]
    refusals: Mapping[str, str]
    at: float = field(default_factory=time.time)
    shares: Mapping[str, Sequence[str]] = field(default_factory=dict)
    theft: str = ""
    broken_rules: Sequence[str] = ()

    @classmethod
    def from_report(
        cls,
        report: Report,
        names: Sequence[str],
        *,
        call_name: str,
        txid: str,
        shares: Mapping[int, Sequence[bytes]] = MappingProxyType({}),
        failure: str = "",
    ) -> LoggedRequest:
        """Create the entry from a report. `names` has the operators' names in roster order."""
        stages: dict[str, dict[str, str]] = {"voted": {}, "signed": {}}
        refusals = {}
        for answer in report.answers:
            name = names[answer.operator]
            verdict = YES if answer.verdict == answer.stage else answer.verdict
            stages.setdefault(answer.stage, {})[name] = VERDICT_LABELS.get(verdict, verdict)
            if answer.verdict in (REFUSED, RIVAL):
                refusals[name] = answer.text
            elif answer.verdict == answer.stage:
                refusals.pop(name, None)  # the operator agreed when it was asked again
        hex_shares = {
            names[operator]: [share.hex() for share in operator_shares]
            for operator, operator_shares in shares.items()
        }
        signatures = {
            name: YES if name in hex_shares else NOT_NEEDED if verdict == YES else verdict
            for name, verdict in stages["signed"].items()
        }
        return cls(
            call_name, txid, failure, stages["voted"], signatures, refusals, shares=hex_shares
        )


class RequestLog:
    """The log, which all programs of this user share."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def append(self, request: LoggedRequest) -> None:
        """Add a request. Errors are ignored, because a full disk must not stop a payment."""
        with suppress(GrailError):
            name = f"{ASKED}/{round(request.at * 1000):015}-{request.txid[:16]}.json"
            self._store.write(name, json.dumps(asdict(request)).encode())
            for old_name in self.names()[MAX_LOGGED_REQUESTS:]:
                self._store.remove(f"{ASKED}/{old_name}")

    def names(self) -> list[str]:
        """Return the names of the logged requests, the newest first. `get` takes these names."""
        return self._store.list_names(ASKED)[::-1]

    def about(self, txid: str) -> LoggedRequest | None:
        """Return the newest request for a transaction, or None if this machine sent none."""
        matching_names = (name for name in self.names() if name.endswith(f"-{txid[:16]}.json"))
        return next(filter(None, map(self.get, matching_names)), None)

    def get(self, name: str) -> LoggedRequest | None:
        """Return a request, or None if it was deleted or is damaged."""
        if name not in self.names():
            return None
        with suppress(GrailError, ValueError, TypeError, RecursionError):
            return LoggedRequest(**json.loads(self._store.read(f"{ASKED}/{name}") or b""))
        return None
