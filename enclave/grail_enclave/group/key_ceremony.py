"""Handles the requests (frames) that create the operators' common key, or pass it on.

Each member of the roster (list of operators) has a share of this *group key*. When the roster
changes, the untrusted host process of any member may bring the frames that pass the key on. So a
member that was offline can get its share through its own host. The `carrier` is the member whose
host brings the frames.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from grail.crypto import schnorr
from grail.crypto.frost import GroupKey
from grail.errors import DecodeError, Incorrect, Refused
from grail.protocol.requests import frames
from grail.protocol.requests.key_frames import (
    CARRIED,
    Dealt,
    Firsts,
    KeyTerms,
    Parts,
    Receivers,
    SignedFirst,
)
from grail.protocol.requests.roster import Signatures
from grail.protocol.rounds.messages import Signature
from grail.types import XOnlyKey
from grail.wire import answered
from grail_enclave.group.attested_peers import AttestedPeers
from grail_enclave.group.group_key import GroupKeys
from grail_enclave.group.membership import Membership, terms_of


class KeyCeremony:
    """Handles the key frames. In a network with attestation, only attested enclaves get shares."""

    def __init__(self, keys: GroupKeys, members: Membership, peers: AttestedPeers | None) -> None:
        self._keys = keys
        self._members = members
        self._peers = peers

    def handlers(self) -> dict[str, Callable[..., Any]]:
        """Return the handler of each kind of frame."""
        return {
            frames.KEY_BEGIN: self._handle_begin,
            frames.KEY_DEAL: self._keys.deal,
            frames.KEY_FINISH: self._keys.finish,
            frames.KEY_GROUP: self._confirm_shares,
            **self._build_handover_handlers(None),
            frames.KEY_CARRIER: self._sign_carrier_permits,
            frames.KEY_CARRIED: self._handle_carried,
            frames.KEY_FORGET: self._handle_forget,
        }

    def _build_handover_handlers(self, carrier: XOnlyKey | None) -> dict[str, Callable[..., Any]]:
        """Return the handlers of the frames that the hosts of other members may bring, too."""
        return {
            frames.KEY_JOIN: partial(self._handle_join, carrier=carrier),
            frames.KEY_RESHARE: self._handle_reshare,
            frames.KEY_CHECK: partial(self._handle_check, carrier=carrier),
            frames.KEY_TAKE: partial(self._handle_take, carrier=carrier),
        }

    def _handle_carried(
        self, carrier: XOnlyKey, signature: Signature, kind: frames.Kind, body: Any
    ) -> object:
        """Handle a frame from another member's host, if that member's enclave signed a permission.

        A handover uses memory, so only the hosts of members may start one (threat F17).
        """
        if kind not in CARRIED:
            raise DecodeError(f"key/carried: got {kind!r}, expected one of {CARRIED}")
        newest = self._get_newest_terms()
        expelled = frozenset() if self._peers is None else self._peers.expelled
        if carrier not in newest.keys or carrier in expelled:
            raise Refused(
                "NotMember",
                "only the hosts of members may carry a handover of the key",
                got=str(carrier),
                expected="a member of the newest roster on chain",
            )
        try:
            schnorr.verify(carrier, self._keys.carrier_digest(newest), signature)
        except Incorrect as exc:
            raise Refused("NotMember", f"carrier {carrier}: {exc}") from exc
        return answered(self._build_handover_handlers(carrier)[kind], body, kind)

    def _get_newest_terms(self) -> KeyTerms:
        return terms_of(self._members.newest())

    def _require_newest_roster(self, terms: KeyTerms) -> None:
        newest = self._members.newest()
        if terms != terms_of(newest):
            raise Refused(
                "RosterInvalid",
                "the key is handed over only to the newest roster on chain",
                got=f"{terms.quorum} of {len(terms.keys)} keys",
                expected=f"the roster of epoch {newest.epoch}",
            )

    def _handle_join(
        self, terms: KeyTerms, before: GroupKey, *, carrier: XOnlyKey | None = None
    ) -> SignedFirst:
        self._require_newest_roster(terms)
        message = self._keys.join(terms, before, carrier)
        if self._peers is not None:
            message = replace(message, document=self._peers.attest_message(message.first))
        return message

    def _sign_carrier_permits(self, receivers: Receivers) -> list[bytes]:
        return self._keys.sign_carrier_permits(self._get_newest_terms(), receivers)

    def _handle_begin(self, terms: KeyTerms) -> SignedFirst:
        if self._peers is not None:
            self._peers.require_links(terms.keys)
        return self._keys.begin(terms)

    def _confirm_shares(self, terms: KeyTerms) -> list[tuple[GroupKey, bytes]]:
        return self._keys.confirm_shares(terms, self._members.newest().epoch)

    def _handle_reshare(self, terms: KeyTerms, before: GroupKey, firsts: Firsts) -> Dealt:
        """Divide this enclave's share among the members of the newest roster.

        A member that is not attested gets nothing, and the handover continues without it. A member
        is attested by a link (a connection between the enclaves), or by an attestation document in
        its first message. So a host cannot deny a member its share by cutting the member's links
        (threat F17).
        """
        self._require_newest_roster(terms)
        return self._keys.pass_on(before, terms, firsts, self._find_attested_members(terms, firsts))

    def _find_attested_members(
        self, terms: KeyTerms, firsts: Sequence[SignedFirst]
    ) -> Collection[XOnlyKey]:
        if self._peers is None:
            return terms.keys
        linked, messages = self._peers.linked, dict(zip(terms.keys, firsts, strict=False))
        return linked | {
            key
            for key, message in messages.items()
            if key not in linked
            and self._peers.is_message_attested(key, message.first, message.document)
        }

    def _handle_check(
        self, dealers: KeyTerms, firsts: Firsts, dealt: Parts, *, carrier: XOnlyKey | None = None
    ) -> list[int]:
        self._require_known_roster(dealers)
        return self._keys.check(dealers, firsts, dealt, carrier)

    def _handle_take(
        self, dealers: KeyTerms, firsts: Firsts, dealt: Parts, *, carrier: XOnlyKey | None = None
    ) -> tuple[GroupKey, bytes]:
        self._require_known_roster(dealers)
        return self._keys.take(dealers, firsts, dealt, self._members.newest().epoch, carrier)

    def _require_known_roster(self, dealers: KeyTerms) -> None:
        if dealers not in self._list_roster_terms():
            raise Refused(
                "RosterInvalid",
                "the dealers do not match any roster on record",
                got=f"{dealers.quorum} of {len(dealers.keys)} keys",
            )

    def _handle_forget(self, group: GroupKey, signatures: Signatures) -> None:
        self._keys.forget(self._list_roster_terms(), group, signatures)

    def _list_roster_terms(self) -> list[KeyTerms]:
        """Return the members and the quorum of each roster on the chain, the oldest first.

        Raises `Refused` ViewStale.
        """
        self._members.newest()
        return [terms_of(roster) for roster in self._members.record.rosters]
