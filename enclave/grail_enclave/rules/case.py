"""A signing request with the results of its checks. The signing rules pass it to each other."""

from __future__ import annotations

from collections.abc import Sequence

from grail.errors import Refused
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.rounds.certificates import Proposal
from grail.protocol.rounds.messages import Blocker, Scope, Vote
from grail_enclave.state.trusted_chain import TrustedState


class RequestCase:
    """A request with the results of the rules so far.

    `trusted` has the chain, the rosters and the settings that the enclave trusts. `scope`,
    `proposal`, `votes` and `blocker` are set before the last rules run.
    """

    def __init__(self, request: SigningRequest, trusted: TrustedState) -> None:
        self.request = request
        self.trusted = trusted
        self.scope: Scope | None = None
        self.proposal: Proposal | None = None
        self.votes: Sequence[Vote] = ()
        self.blocker: Blocker | None = None
        self.passed: set[str] = set()
        self._results: dict[type, object] = {}

    def renew(self, trusted: TrustedState) -> None:
        """Prepare to run the rules on the same request again.

        The chain's tip and the rosters must be unchanged, because earlier results are reused.
        """
        self.trusted = trusted
        self.scope, self.proposal, self.votes, self.blocker = None, None, (), None

    def establish(self, proof: object) -> None:
        """Store the result of a rule."""
        if proof is None:
            raise TypeError("a rule returned nothing: it has checked nothing")
        self._results[type(proof)] = proof

    def got[T](self, kind: type[T]) -> T:
        """Return the result that has this type. Raises `Refused` if no rule has produced it."""
        result = self._results.get(kind)
        if not isinstance(result, kind):
            raise Refused("Unchecked", f"no earlier rule has produced the result {kind.__name__}")
        return result
