"""`grail keys ...`: a ceremony that makes proving keys whose secrets nobody knows."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.class_file import loaded, prints_apart
from grail.commands.shared_options import example, show
from grail.commands.terminal import LOCAL, READING, STOPPED, Json, emit, note

if TYPE_CHECKING:
    from grail.contract.compiler import CompiledApp

verbs = typer.Typer(
    name="keys", help="Hold a ceremony that makes the keys of proofs.", no_args_is_help=True
)

Folder = Annotated[Path, typer.Argument(metavar="FOLDER", help="The ceremony's folder.")]
Classes = Annotated[
    list[str] | None,
    typer.Option(
        "--app",
        metavar="FILE:CLASS",
        help="An app of your own; may be repeated. Without it: zkBTC, the token and the pool.",
    ),
]
Ptau = Annotated[
    Path, typer.Option("--ptau", metavar="FILE", help="Powers of tau, prepared for phase 2.")
]
Name = Annotated[
    str, typer.Option("--name", metavar="NAME", help="Your name in the list of contributors.")
]


def _compiled(classes: Sequence[str] | None) -> Sequence[CompiledApp]:
    from grail.apps.shipped import network_apps
    from grail.client.keys.verifying import compile_ceremony_apps

    if not classes:
        return network_apps()
    with prints_apart():
        return compile_ceremony_apps([loaded(which) for which in classes])


@contextmanager
def _stoppable() -> Iterator[None]:
    """Say what Ctrl-C means here. The command's usual hint is about payments."""
    try:
        yield
    except KeyboardInterrupt:
        note("grail: stopped\n  hint: no key is half written; run the same command again")
        sys.exit(STOPPED)


def _command(verb: str, folder: Path, classes: Sequence[str] | None) -> str:
    apps = [word for which in classes or () for word in ("--app", which)]
    return shlex.join(["grail", "keys", verb, str(folder), *apps])


@verbs.command(epilog=example("keys new --ptau powersOfTau28_hez_final_14.ptau keys", READING))
def new(folder: Folder, *, ptau: Ptau, classes: Classes = None, as_json: Json = False) -> None:
    """Make a folder with the first key of each action.

    The keys can be used once somebody has contributed. No network is needed.
    """
    from grail.contract.ceremony import folder as ceremony

    with _stoppable():
        found = ceremony.create_ceremony(folder, ptau, _compiled(classes), progress=True)
    then = f"Each party in turn runs: {_command('contribute', folder, classes)} --name NAME"
    emit(found.as_dict(), as_json=as_json, text=f"{found}\n{then}")


@verbs.command(epilog=example("keys contribute keys --name ann", READING))
def contribute(
    folder: Folder, *, name: Name, classes: Classes = None, as_json: Json = False
) -> None:
    """Verify the keys, and mix a secret into each.

    The secrets come from the operating system, and are wiped. Publish the hash that is printed,
    and pass the folder on.
    """
    from grail.contract.ceremony import folder as ceremony

    with _stoppable():
        found = ceremony.contribute(folder, _compiled(classes), name, progress=True)
    own = found.contributors[-1].hash.hex()
    then = (
        f"Your hash: {own}\nPublish it, and pass the folder on. "
        f"At the end, run: {_command('verify', folder, classes)}"
    )
    emit({**found.as_dict(), "hash": own}, as_json=as_json, text=f"{found}\n\n{then}")


@verbs.command(epilog=example("keys verify keys", LOCAL))
def verify(folder: Folder, *, classes: Classes = None, as_json: Json = False) -> None:
    """Verify every contribution, and show the contributors.

    Exit code 1: a key is false, has no contribution, or lacks the one that you made.
    """
    from grail.contract.ceremony import folder as ceremony

    with _stoppable():
        found = ceremony.verify(folder, _compiled(classes), progress=True)
    show(found, as_json=as_json)
