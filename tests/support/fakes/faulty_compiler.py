"""Compilers with a planted bug, to deploy apps whose rules differ from their classes."""

from contextlib import contextmanager

import pytest

from grail.contract.app_class.other_apps import reads
from grail.contract.checks import same_meaning
from grail.contract.circuits import compiler
from grail.contract.compiled import cache_entry
from grail.contract.execution import app_cache
from grail.contract.execution.traced.interfaces import OpenApps
from grail.contract.execution.traced.other_apps import OtherApps, OtherCoin
from grail.contract.pipeline import pooled_compiler


@contextmanager
def faulty_compiler(bug):
    """Yield a `MonkeyPatch` to plant `bug` with. No sample finds it, and no cache spreads it."""
    digest = compiler.compute_compiler_digest() + bug.encode()
    with pytest.MonkeyPatch.context() as patch:
        for module in (compiler, app_cache, cache_entry):
            patch.setattr(module, "compute_compiler_digest", lambda: digest)
        patch.setattr(pooled_compiler, "_compiled_apps", {})
        patch.setattr(same_meaning, "check_circuits_match_python", lambda *_, **__: [])
        yield patch


@contextmanager
def stale_reads():
    """Read another app as it was before a call, and take its field `token` for its shares."""
    with faulty_compiler("stale reads") as patch:
        patch.setattr(OtherApps, "find_changing_call", lambda *_: None)
        patch.setattr(OtherCoin, "_find_change", lambda *_: None)
        patch.setattr(reads, "refers_to_own_token", lambda _, __, name, **___: name == "token")
        yield


@contextmanager
def open_payments():
    """Leave the last amounts of an external action's payments unconstrained."""
    with faulty_compiler("open payments") as patch:
        patch.setattr(OpenApps, "_walk_payment_equations", lambda *_: ())
        yield
