"""`grail keys ...`: a ceremony that makes proving keys whose secrets nobody knows."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.class_file import load_app_class, redirect_prints_to_stderr
from grail.commands.console import format_command
from grail.commands.shared_options import format_epilog, print_result
from grail.commands.terminal import (
    EXIT_INTERRUPTED,
    LOCAL_EXITS,
    READ_EXITS,
    Json,
    print_json_or_text,
    print_note,
)

if TYPE_CHECKING:
    from grail.contract.circuits.compiler import CompiledApp
    from grail.contract.pooled_app import PooledApp

_ADAPTER_PREFIX = "adapter:"

verbs = typer.Typer(
    name="keys", help="Run a trusted setup ceremony for proving keys.", no_args_is_help=True
)

Folder = Annotated[Path, typer.Argument(metavar="FOLDER", help="The ceremony's folder.")]
Classes = Annotated[
    list[str] | None,
    typer.Option(
        "--app",
        metavar="FILE:CLASS",
        help="An app of your own; by default zkBTC, the token and the pool. Repeatable. "
        "adapter:FILE:CLASS is the adapter of an exchange.",
    ),
]
Ptau = Annotated[
    Path, typer.Option("--ptau", metavar="FILE", help="Powers of tau, prepared for phase 2.")
]
Name = Annotated[
    str, typer.Option("--name", metavar="NAME", help="Your name in the list of contributors.")
]


def _compile_ceremony_apps(classes: Sequence[str] | None) -> Sequence[CompiledApp]:
    from grail.apps.shipped import compile_network_apps
    from grail.client.chain.keys.verifying import compile_ceremony_apps

    if not classes:
        return compile_network_apps()
    with redirect_prints_to_stderr():
        return compile_ceremony_apps([*map(_load_ceremony_class, classes)])


def _load_ceremony_class(spec: str) -> type[PooledApp]:
    from grail.apps.exchange.adapter import make_adapter_class

    app = load_app_class(spec.removeprefix(_ADAPTER_PREFIX))
    return make_adapter_class(app) if spec.startswith(_ADAPTER_PREFIX) else app


@contextmanager
def _handle_keyboard_interrupt() -> Iterator[None]:
    """Say what Ctrl-C means here. The command's usual hint is about payments."""
    try:
        yield
    except KeyboardInterrupt:
        print_note("grail: stopped\n  hint: no key was left incomplete; run the same command again")
        sys.exit(EXIT_INTERRUPTED)


def _format_keys_command(command: str, folder: Path, classes: Sequence[str] | None) -> str:
    apps = [word for spec in classes or () for word in ("--app", spec)]
    return format_command(["grail", "keys", command, str(folder), *apps])


@verbs.command(
    epilog=format_epilog("keys new --ptau powersOfTau28_hez_final_14.ptau keys", READ_EXITS)
)
def new(folder: Folder, *, ptau: Ptau, classes: Classes = None, as_json: Json = False) -> None:
    """Create a folder with the initial key of each action.

    The keys can be used once somebody has contributed. No network is needed.
    """
    from grail.contract.circuits.ceremony import folder as ceremony

    with _handle_keyboard_interrupt():
        report = ceremony.create_ceremony(
            folder, ptau, _compile_ceremony_apps(classes), progress=True
        )
    next_step = (
        f"Each party in turn runs: {_format_keys_command('contribute', folder, classes)} --name "
        "NAME"
    )
    print_json_or_text(report.as_dict(), as_json=as_json, text=f"{report}\n{next_step}")


@verbs.command(epilog=format_epilog("keys contribute keys --name ann", READ_EXITS))
def contribute(
    folder: Folder, *, name: Name, classes: Classes = None, as_json: Json = False
) -> None:
    """Verify the keys, and mix a secret into each.

    The secrets come from the operating system, and are wiped. Publish the hash that is printed,
    and pass the folder on.
    """
    from grail.contract.circuits.ceremony import folder as ceremony

    with _handle_keyboard_interrupt():
        report = ceremony.contribute(folder, _compile_ceremony_apps(classes), name, progress=True)
    own_hash = report.contributors[-1].hash.hex()
    next_step = (
        f"Your hash: {own_hash}\nPublish it, and pass the folder on. "
        f"At the end, run: {_format_keys_command('verify', folder, classes)}"
    )
    print_json_or_text(
        {**report.as_dict(), "hash": own_hash}, as_json=as_json, text=f"{report}\n\n{next_step}"
    )


@verbs.command(epilog=format_epilog("keys verify keys", LOCAL_EXITS))
def verify(folder: Folder, *, classes: Classes = None, as_json: Json = False) -> None:
    """Verify every contribution, and show the contributors.

    Exit code 1: a key is invalid, has no contribution, or is missing your contribution.
    """
    from grail.contract.circuits.ceremony import folder as ceremony

    with _handle_keyboard_interrupt():
        report = ceremony.verify(folder, _compile_ceremony_apps(classes), progress=True)
    print_result(report, as_json=as_json)
