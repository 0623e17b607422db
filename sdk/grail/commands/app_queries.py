"""`grail app list`, `call`, `history` and `events`: read apps, without a wallet."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from grail.commands.app import AppArguments, AppName
from grail.commands.app import verbs as app_commands
from grail.commands.app_arguments import WithNegatives
from grail.commands.class_file import redirect_prints_to_stderr
from grail.commands.map_arguments import parse_arguments_with_notes
from grail.commands.shared_options import Network, format_epilog, open_app, open_network
from grail.commands.terminal import READ_EXITS, Json, print_json_or_text
from grail.display import text_table
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.client.deployed_app import DeployedApp
    from grail.client.results.app_history import AppHistory
    from grail.contract.compiled.description import Method

Limit = Annotated[
    int | None, typer.Option(min=1, metavar="N", help="Show only the latest N entries.")
]
Since = Annotated[
    int | None, typer.Option(min=0, metavar="HEIGHT", help="Show only entries after this block.")
]
Confirmations = Annotated[
    int, typer.Option(min=0, metavar="N", help="Show only entries with at least N confirmations.")
]


@app_commands.command("list", epilog=format_epilog("app list --json", READ_EXITS))
def list_apps(*, network: Network = None, as_json: Json = False) -> None:
    """List the network's apps and pools, excluding simple tokens.

    An app that somebody else deployed may have no name on this machine: use its id.
    """
    with open_network(network) as net:
        apps = net.apps()
    entries = [
        {"app": app.name, "contract": str(app.contract), "actions": app.actions} for app in apps
    ]
    print_json_or_text({"apps": entries}, as_json=as_json, text=lambda: str(apps))


@app_commands.command(
    "call", cls=WithNegatives, epilog=format_epilog("app call BANK debt_of alice", READ_EXITS)
)
def call_view_method(
    which: AppName,
    name: Annotated[str, typer.Argument(metavar="METHOD", help="One of the app's view methods.")],
    arguments: AppArguments = None,
    *,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Call a view method of an app. Nothing is sent.

    Prints only the result, and numbers without separators, so that a script can use it.
    """
    from grail.client.maps.views import convert_for_json

    with open_network(network) as net, redirect_prints_to_stderr():
        app = open_app(net, which)
        method = _find_view_method(app, name)
        values, keywords = parse_arguments_with_notes(net, app, method, arguments or ())
        result = net.portal.call(app.inner.ask, name, values, keywords)
    text = repr(result) if isinstance(result, tuple) else str(convert_for_json(result))
    print_json_or_text({"result": convert_for_json(result)}, as_json=as_json, text=text)


def _find_view_method(app: DeployedApp, name: str) -> Method:
    from grail.contract.app_class.call import STATE

    methods = app.inner.description.methods
    view_names = [key for key, method in methods.items() if not method.is_action and key != STATE]
    if name in view_names:
        return methods[name]
    if name in methods and methods[name].is_action:
        raise InvalidInput(
            f"{name} is an action of {app.name}, expected a view method",
            hint="send it with `grail app use`; add --preview to see its result first",
        )
    raise InvalidInput(
        f"{app.name} has no view method {name!r:.80}",
        hint=f"available: {', '.join(view_names) or 'none'}. `grail app show` prints its fields",
    )


@app_commands.command("history", epilog=format_epilog("app history JAR --limit 10", READ_EXITS))
def list_history(
    which: AppName,
    *,
    limit: Limit = None,
    since: Since = None,
    confirmations: Confirmations = 0,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """List who called an app and what changed, oldest first.

    A long table shows only its first and last rows; --json has all of them.
    """
    with open_network(network) as net:
        calls = _fetch_history(open_app(net, which), limit, since, confirmations)
    rows = [{**call.as_dict(), "sender gets": dict(call.gets)} for call in calls]
    text = (
        str(calls).replace("to_frame() has all", "use --json for all rows", 1)
        if calls
        else "no calls"
    )
    print_json_or_text({"history": rows}, as_json=as_json, text=text)


@app_commands.command("events", epilog=format_epilog("app events JAR Gave --json", READ_EXITS))
def list_events(
    which: AppName,
    name: Annotated[
        str | None, typer.Argument(metavar="[EVENT]", help="Show only events with this name.")
    ] = None,
    *,
    limit: Limit = None,
    since: Since = None,
    confirmations: Confirmations = 0,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """List the events that an app has emitted, oldest first."""
    from grail.client.results.app_events import check_event_name

    with open_network(network) as net:
        app = open_app(net, which)
        if name is not None:
            check_event_name(app.inner.description, app.name, name)
        calls = _fetch_history(app, None, since, confirmations)

    entries = []
    rows = []
    for call in calls:
        for index, event in enumerate(call.events):
            if name in (None, event.name):
                location = {
                    "height": call.height,
                    "txid": str(call.txid),
                    "stage": call.stage,
                    "index": index,
                }
                entries.append(location | event.as_dict())
                height = "unconfirmed" if call.height is None else f"{call.height:,}"
                # A table would move an `Id` to its own line. One line for each event suits grep.
                rows.append((height, str(call.txid), repr(event)))
    if limit is not None:
        entries = entries[-limit:]
        rows = rows[-limit:]
    text = text_table(("height", "txid", "event"), rows) if rows else "no events"
    print_json_or_text({"events": entries}, as_json=as_json, text=text)


def _fetch_history(
    app: DeployedApp, limit: int | None, since: int | None, confirmations: int
) -> AppHistory:
    # Not `app.history()`, which an app's own method of that name would replace.
    from grail.client.chain.history_reader import read_app_history

    return app.portal.call(
        partial(read_app_history, app.inner, limit, since=since, confirmations=confirmations)
    )
