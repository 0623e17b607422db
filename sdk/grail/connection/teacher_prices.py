"""A student's side of the teacher's apps: fetches their declarations and signed prices."""

from __future__ import annotations

import anyio
import msgspec

from grail.connection.classmates import REPORT_TIMEOUT, post_to_teacher
from grail.errors import DecodeError, GrailError
from grail.payments.session import Session
from grail.payments.teacher_apps import TeacherApps
from grail.storage.network_file import NetworkFile

MAX_ATTEMPTS = 3
"""How often the prices are fetched in one refresh, while classmates keep mining."""


async def fetch_teacher_apps(session: Session) -> TeacherApps:
    """Return the teacher's apps, and bring the session's ledger to the block of their prices.

    After `MAX_ATTEMPTS`, the prices may be from another block. An app still checks their age.
    If the teacher's machine does not answer, the result has no prices: they may have moved.
    """
    for _ in range(MAX_ATTEMPTS):
        try:
            apps = await anyio.to_thread.run_sync(
                _request_apps, session.file, abandon_on_cancel=True
            )
        except (DecodeError, msgspec.ValidationError):  # the teacher has a version without prices
            return TeacherApps()
        except GrailError as exc:
            return TeacherApps(session.teacher_apps.declarations, problems={"": str(exc)})
        if apps.prices and apps.height != session.ledger.height:
            await session.ledger.follow_node()
        if not apps.prices or apps.height == session.ledger.height:
            break
    return apps


def _request_apps(file: NetworkFile) -> TeacherApps:
    url = file.node_url.removesuffix("/node")
    response = post_to_teacher(url, "apps", {}, file.token, REPORT_TIMEOUT)
    return msgspec.convert(response, TeacherApps)
