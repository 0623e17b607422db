"""The rules for the next roster: how many seats may change, and how many one party may control.

The roster lists the operators, and a seat is one entry in it. Each seat names its owner (the person
or company that runs the operator), a cloud account and a zone. Each enclave checks these rules
before it votes for the transaction that installs the roster. So neither a host nor somebody who
owns a few seats can make a change that the rules forbid.
"""

from __future__ import annotations

from grail.errors import Refused
from grail.protocol.requests.attesting import Attesting
from grail.protocol.roster.state import RosterState


def check_shares(state: RosterState, caps: Attesting) -> None:
    """Raise `Refused` RosterInvalid if an owner, account or zone has too many seats (threat R2)."""
    limits = {"owner": caps.per_owner, "account": caps.per_account, "zone": caps.per_zone}
    for what, cap in limits.items():
        for name, count in sorted(state.shares(what).items()):
            if cap and count > cap:
                raise Refused(
                    "RosterInvalid",
                    f"one {what} would have too many seats: {name}",
                    got=str(count),
                    expected=f"at most {cap}",
                    hint="spread the seats over more owners, accounts and zones",
                )


def check_follows(before: RosterState, after: RosterState, caps: Attesting) -> None:
    """Raise `Refused` RosterInvalid unless `after` is allowed as the roster after `before`."""
    if after.epoch != before.epoch + 1:
        _refuse_roster("has a wrong epoch", after.epoch, before.epoch + 1)
    if after.internal_key != before.internal_key:
        _refuse_roster("has another group key", after.internal_key, before.internal_key)
    old, new = set(before.keys), set(after.keys)
    for what, changed in (("adds", new - old), ("removes", old - new)):
        if caps.churn and len(changed) > caps.churn:
            _refuse_roster(f"{what} too many seats at once", len(changed), f"at most {caps.churn}")
    if not set(before.images) & set(after.images):
        _refuse_roster(
            "accepts none of the present images",
            0,
            "at least one, so that the present operators can go on",
        )
    check_shares(after, caps)


def _refuse_roster(what: str, got: object, expected: object) -> None:
    raise Refused("RosterInvalid", f"the next roster {what}", got=str(got), expected=str(expected))
