"""Renders the controls for records, tuples, enums, flags, optional values, and lists of these.

A value with parts is a `fieldset` whose `data-group` names its kind. `forms.js` reads it into the
JSON value that its schema describes.
"""

from __future__ import annotations

from grail.contract.datatypes.abi.parsing import parse_parameter_type
from grail.display import Html, tag
from grail.display.key_figures import format_field_label
from grail.page.api.schemas import Schema
from grail.page.forms import PAYEE_LIST_ID, TOKEN_LIST_ID, render_labelled_field


def needs_nested_controls(schema: Schema) -> bool:
    """Return False for a list of plain values or plain tuples, which is quicker to paste."""
    if schema.kind != "list":
        return True
    [item] = schema.children
    parts = item.children if item.kind == "tuple" else (item,)
    return item.optional or any(part.children or part.choices or part.optional for part in parts)


def render_nested_field(schema: Schema, parent: str) -> Html:
    """Render the controls for a value. Their names begin with `parent`, such as `arguments`."""
    name = f"{parent}.{schema.name}"
    if schema.kind == "list":
        return _render_list(schema, name)
    if schema.children:
        children = (schema.when_set or schema).children
        fields = [render_nested_field(child, name) for child in children]
        return _render_group(schema, name, fields)
    if schema.kind == "flags":
        return _render_flags(schema, name)
    if schema.choices:
        return _render_choice(schema, name, schema.choices, schema.default)
    if schema.kind == "boolean" and schema.optional:
        default = None if schema.default is None else ("no", "yes")[bool(schema.default)]
        return _render_choice(schema, name, ("yes", "no"), default)
    if schema.kind == "boolean":
        return _render_checkbox(_format_label(schema), is_checked=bool(schema.default), name=name)
    return _render_input(schema, name)


def _format_label(schema: Schema) -> str:
    return f"[{schema.name}]" if schema.name.isdecimal() else format_field_label(schema.name)


def _has_default(schema: Schema) -> bool:
    return schema.default is not None or any(map(_has_default, schema.children))


def _render_checkbox(label: str, *, is_checked: bool, **attributes: str) -> Html:
    if is_checked:
        attributes["checked"] = ""
    return tag("label", tag("input", type="checkbox", **attributes), label, class_="tick")


def _render_group(schema: Schema, name: str, fields: list[Html]) -> Html:
    """Render a box of controls. An optional one is None, and disabled, until it is ticked."""
    # With `data-own`, a live update leaves the box as the user has set it.
    attributes = {"name": name, "data_group": schema.kind, "data_own": ""}
    title = _format_label(schema)
    note = schema.type
    if schema.optional:
        is_set = _has_default(schema)
        title = _render_checkbox(title, is_checked=is_set, data_enables="")
        note += ", optional"
        if not is_set:
            attributes["disabled"] = ""
    legend = tag("legend", title, " ", tag("small", note))
    return tag("fieldset", legend, *fields, **attributes)


def _render_flags(schema: Schema, name: str) -> Html:
    ticked = str(schema.default or "").split("|")
    boxes = [
        _render_checkbox(member, is_checked=member in ticked, name=f"{name}.{member}", value=member)
        for member in schema.choices
    ]
    return _render_group(schema, name, boxes)


def _render_list(schema: Schema, name: str) -> Html:
    """Render an empty list, with the template from which the script makes each row."""
    [item] = schema.children
    remove_button = tag("button", "Remove", type="button", data_remove="")
    row = tag("div", render_nested_field(item, name), remove_button, class_="row")
    length = f"{schema.min_items} to {schema.max_items}"
    if schema.min_items == schema.max_items:
        length = str(schema.max_items)
    return tag(
        "fieldset",
        tag("legend", format_field_label(schema.name), " ", tag("small", f"a list of {length}")),
        tag("template", row),
        tag("button", "Add an item", type="button", data_add=""),
        name=name,
        data_group="list",
        data_min=str(schema.min_items),
        data_max=str(schema.max_items),
        data_own="",
    )


def _render_choice(schema: Schema, name: str, choices: tuple[str, ...], default: object) -> Html:
    options = [tag("option", "None", value="")] if schema.optional else []
    for choice in choices:
        selected = {"selected": ""} if choice == default else {}
        options.append(tag("option", choice, value=choice, **selected))
    attributes = {"data_nullable": ""} if schema.optional else {}
    control = tag("select", *options, name=name, **attributes)
    return render_labelled_field(_format_label(schema), control, "optional" * schema.optional)


def _render_input(schema: Schema, name: str) -> Html:
    attributes = {"name": name, "spellcheck": "false"}
    match schema.kind:
        case "number":
            attributes["data_number"] = ""
            note = "number"
        case "owner":
            attributes["list"] = PAYEE_LIST_ID
            note = "wallet or address"
        case "token":
            attributes["list"] = TOKEN_LIST_ID
            note = "name or id"
        case "hash":
            note = parse_parameter_type(schema.type).pasted
        case _:
            note = "text"
    if schema.default is not None:
        attributes["value"] = str(schema.default)
    if schema.optional:
        attributes |= {"data_nullable": "", "placeholder": "None"}
        note += ", optional"
    elif schema.kind == "owner" and schema.default == "":
        attributes["placeholder"] = "nobody"
    elif schema.kind != "text":
        attributes["required"] = ""
    return render_labelled_field(_format_label(schema), tag("input", **attributes), note)
