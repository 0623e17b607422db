"""Runs a module of an image of release 0.3.0 or 0.4.0, whose certificate authorities do not expire.

`launch.command` passes this file to the image's Python: `-c SOURCE MODULE ARGUMENT...`. It gives
the image the two rules of `grail.protocol.attestation.emulated`. The image's files stay as they
were measured. Only emulated hardware runs it (docs/decisions/0126).
"""

import runpy
import sys
from importlib.machinery import ModuleSpec, PathFinder
from typing import Any

NO_CHECK_TIME = 0x200000


def _patch_chain(module: Any) -> None:
    check = module.ChainLink.check

    def without_end(link: Any, *, signs: bool, below: int, time: Any) -> None:
        end = link.certificate.not_valid_after_utc
        check(link, signs=signs, below=below, time=min(time, end) if signs else time)

    module.ChainLink.check = without_end


def _patch_key_service(module: Any) -> None:
    trust = vars(module)["_trust"]

    def without_dates(*given: Any) -> tuple[str, Any]:
        name, context = trust(*given)
        context.verify_flags |= NO_CHECK_TIME
        return name, context

    vars(module)["_trust"] = without_dates


PATCHES = {
    "grail.attestation.chain": _patch_chain,  # 0.3.0
    "grail_enclave.key_service": _patch_key_service,
    "grail.protocol.attestation.chain": _patch_chain,  # 0.4.0
    "grail_enclave.kms.key_service": _patch_key_service,
}


class _Finder:
    """Patches a module when it is imported. The parent of forked enclaves must import none."""

    @staticmethod
    def find_spec(name: str, path: Any, _target: Any = None, /) -> ModuleSpec | None:
        spec: Any = PathFinder.find_spec(name, path) if name in PATCHES else None
        if spec is None:
            return None
        execute = spec.loader.exec_module

        def patched(module: Any) -> None:
            execute(module)
            PATCHES[name](module)

        spec.loader.exec_module = patched
        found: ModuleSpec = spec
        return found


if __name__ == "__main__":
    sys.meta_path.insert(0, _Finder)
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
