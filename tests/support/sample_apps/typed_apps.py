"""An app with each scalar type in each place, and the ways in which a user gives it a text."""

import csv
import io

from grail import (
    I64,
    U64,
    U128,
    Bytes32,
    Exchange,
    Hash,
    OracleKey,
    Owner,
    PooledApp,
    PublicKey,
    Seal,
    Token,
    action,
)
from grail.client.lists.entries import read_list_field
from grail.commands.app_arguments import parse_method_arguments as from_shell
from grail.contract.app_class.call import DEPLOY
from grail.page.api.arguments import parse_json_arguments as from_api

TYPES = {
    "u64": U64,
    "u128": U128,
    "i64": I64,
    "flag": bool,
    "text": str,
    "owner": Owner,
    "token": Token,
    "hash": Hash,
    "key": PublicKey,
    "bytes": Bytes32,
    "oracle": OracleKey,
    "seal": Seal,
    "exchange": Exchange,
}


def app_with(type_):
    """A class with this type as a list field and as a parameter."""

    class Typed(PooledApp):
        items: list[type_] = [...] * 1

        @action
        def put(self, tx, value: type_):
            tx.emit("Put", value=value)

    return Typed


def by_shell(app, reader, text):
    method = app.description.get_method("put")
    return reader.read(method, (), from_shell(method, [f"value={text}"])[1]).private["value"]


def by_api(app, reader, text):
    method = app.description.get_method("put")
    return reader.read(method, (), from_api(app, method, {"value": text})).private["value"]


def by_csv(app, reader, text):
    file, means = io.StringIO(), app.description.get_method(DEPLOY).parameters["items_0"]
    csv.writer(file, quoting=csv.QUOTE_ALL).writerows([["key", "label"], [text, "-"]])
    [entry] = read_list_field(
        "items", means, io.BytesIO(file.getvalue().encode()), reader.part
    ).entries
    return entry.key[0]


def by_deploy(app, reader, text):
    return reader.read(app.description.get_method(DEPLOY), (), {"items": text}).private["items_0"]


READERS = {"shell": by_shell, "api": by_api, "csv": by_csv, "deploy": by_deploy}
