"""Runs a module of an image of release 0.3.0 or 0.4.0, whose certificate authorities do not expire.

`launch.build_python_command` passes this file to the image's Python:
`-c SOURCE MODULE ARGUMENT...`. It patches in two rules that later images have
(`grail.protocol.attestation.emulated`):

- In an attestation's chain of certificates, an authority's expiry is ignored. The leaf's is not.
- In TLS with the emulated key service, the dates of certificates are ignored.

The image's files stay as they were measured. Only emulated hardware runs it (docs/decisions/0126).
"""

import runpy
import sys
from importlib.machinery import ModuleSpec, PathFinder
from typing import Any

NO_CHECK_TIME = 0x200000  # OpenSSL's X509_V_FLAG_NO_CHECK_TIME


def _patch_chain(module: Any) -> None:
    """Check an authority, whose certificate `signs` others, at its expiry at the latest."""
    check = module.ChainLink.check

    def check_ignoring_expiry(link: Any, *, signs: bool, below: int, time: Any) -> None:
        expiry = link.certificate.not_valid_after_utc
        check(link, signs=signs, below=below, time=min(time, expiry) if signs else time)

    module.ChainLink.check = check_ignoring_expiry


def _patch_key_service(module: Any) -> None:
    """Turn off the check of dates in the TLS context for the key service."""
    trust = vars(module)["_trust"]

    def trust_ignoring_dates(*args: Any) -> tuple[str, Any]:
        name, context = trust(*args)
        context.verify_flags |= NO_CHECK_TIME
        return name, context

    vars(module)["_trust"] = trust_ignoring_dates


PATCHES = {
    "grail.attestation.chain": _patch_chain,  # 0.3.0
    "grail_enclave.key_service": _patch_key_service,
    "grail.protocol.attestation.chain": _patch_chain,  # 0.4.0
    "grail_enclave.kms.key_service": _patch_key_service,
}


class _PatchingFinder:
    """Patches a module when it is imported. The parent of forked enclaves must import none."""

    @staticmethod
    def find_spec(name: str, path: Any, _target: Any = None, /) -> ModuleSpec | None:
        spec: Any = PathFinder.find_spec(name, path) if name in PATCHES else None
        if spec is None:
            return None
        execute = spec.loader.exec_module

        def exec_and_patch(module: Any) -> None:
            execute(module)
            PATCHES[name](module)

        spec.loader.exec_module = exec_and_patch
        typed_spec: ModuleSpec = spec
        return typed_spec


if __name__ == "__main__":
    sys.meta_path.insert(0, _PatchingFinder)
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
