"""What people type, paste and save: read as it is meant, or refused with what to write instead."""

from __future__ import annotations

import json
import re
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.errors import InvalidInput
from grail.types import OutPoint, Txid
from grail.user_input.name_checks import fold_lookalikes, suggest_nearest_name
from grail.user_input.pasted_text import (
    clean_pasted_text,
    read_pasted_address,
    read_pasted_outpoint,
    txid,
)
from grail.user_input.quantities import at_least, make_number_hint, parse_payment, read_integer
from grail.user_input.saved_files import decode_json_file, saved_base64, saved_hex
from grail.user_input.text_files import decode_text

TXID = "0c143dc24f21ede1d1d9fc2a7ec2de30ccc36cf150942253009a9c00b80d8c03"
ADDRESS = "bcrt1pewg03wppv79kg4zz3m5hveuehpef4ukrydn3yuzwrlfqq7dvrsjqhxtz78"


@pytest.mark.parametrize(
    ("number", "hint"),
    [
        (1e6, "write 1000000"),
        (Decimal("20000.00"), "write 20000"),
        ("20,000", "write 20000"),
        ("1 000 000", "write 1000000"),
        ("1'000'000", "write 1000000"),
        ("1e6", "write 1000000"),
        ("0.0002 BTC", "0.0002 BTC is 20000 sats: write 20000"),
        (Decimal(0.1), "0.1 BTC is 10000000 sats"),  # noqa: RUF032 -- as people make them
        (5.4750000000000005, "5.475 BTC is 547500000 sats"),
        (0.123456789, "write it as in 20000"),
        (0.5, "0.5 BTC is 50000000 sats: write 50000000"),
        ("\u20bf1", "write it as in 20000"),
        (float("nan"), "write it as in 20000"),
        (float("inf"), "write it as in 20000"),
        ("many", "write it as in 20000"),
        (None, "write it as in 20000"),
        ([5], "write it as in 20000"),
    ],
    ids=repr,
)
def test_what_is_no_whole_number_is_answered_with_what_to_write(number: object, hint: str) -> None:
    with pytest.raises(InvalidInput, match="expected whole sats, digits only") as caught:
        read_integer(number)
    assert caught.value.hint.startswith(hint)
    assert len(str(caught.value)) < 160


def test_a_fraction_of_units_is_no_amount_in_bitcoin() -> None:
    with pytest.raises(InvalidInput) as caught:
        read_integer(0.5, "units")
    assert "BTC" not in caught.value.hint


@pytest.mark.parametrize(
    "text",
    [
        TXID,
        TXID.upper(),
        f" {TXID}\n",
        f"{TXID}\r\n",
        f"0x{TXID}",
        f"0X{TXID.upper()}",
        f"{TXID}:0",
        f"'{TXID}'",
        f'"{TXID}"',
        f"\u201c{TXID}\u201d",
        f"\ufeff{TXID}",
        f"{TXID[:40]}\n{TXID[40:]}",
        f"{TXID[:20]}\u200b{TXID[20:]}",
    ],
    ids=ascii,
)
def test_a_txid_as_it_is_pasted(text: str) -> None:
    assert txid(text) == Txid.from_hex(TXID)


@pytest.mark.parametrize(
    "text",
    ["", "TXID", TXID[:-1], TXID + "0", f"{TXID}:", f"{TXID}:x", f"0x0x{TXID}", f"{TXID}/{TXID}"],
)
def test_what_is_no_txid_is_one_error(text: str) -> None:
    with pytest.raises(InvalidInput, match="expected a txid of 64 hexadecimal digits"):
        txid(text)


def test_an_output_is_a_txid_and_its_place() -> None:
    expected = OutPoint(Txid.from_hex(TXID), 7)
    for text in (f"{TXID}:7", f" 0x{TXID}:7 ", f"{TXID.upper()}:7"):
        assert read_pasted_outpoint(text) == expected
    with pytest.raises(InvalidInput, match="alone, expected TXID:VOUT"):
        read_pasted_outpoint(TXID)
    with pytest.raises(InvalidInput, match="index 9999999999"):
        read_pasted_outpoint(f"{TXID}:9999999999")


@pytest.mark.parametrize(
    "text",
    [
        ADDRESS,
        f"  {ADDRESS}\t",
        f'"{ADDRESS}"',
        f"bitcoin:{ADDRESS}",
        f"bitcoin://{ADDRESS}",
        f"bitcoin:{ADDRESS}/?amount=0.5",
        f"Bitcoin:{ADDRESS}?amount=0.5&label=Luke%20Jr",
        f"{ADDRESS[:30]}\n  {ADDRESS[30:]}",
    ],
    ids=ascii,
)
def test_an_address_as_it_is_pasted(text: str) -> None:
    assert read_pasted_address(text) == ADDRESS


@pytest.mark.parametrize("query", ["%72eq-x=1", "label=a&amp;req-x=1", "label=#1&REQ-x"])
def test_a_required_parameter_is_found_however_it_is_escaped(query: str) -> None:
    with pytest.raises(InvalidInput, match="unsupported"):
        read_pasted_address(f"bitcoin:{ADDRESS}?{query}")


@pytest.mark.parametrize(
    "query", ["amount=0%2E5", "label=#1&amount=0.5", "a=%26amount=9&amount=.5"]
)
def test_the_amount_of_a_link_is_read_as_in_any_uri(query: str) -> None:
    assert parse_payment(None, f"bitcoin:{ADDRESS}?{query}")[0] == 50_000_000


def test_a_link_that_wants_more_than_an_address_says_is_refused() -> None:
    with pytest.raises(InvalidInput, match="a link to an address and no more"):
        read_pasted_address(
            f"bitcoin:{ADDRESS}?req-somethingyoudontunderstand=50"
        )  # BIP 21's own example


SAVED = {
    "plain": lambda text: text.encode(),
    "with a mark": lambda text: b"\xef\xbb\xbf" + text.encode(),
    "PowerShell's >": lambda text: b"\xff\xfe" + text.encode("utf-16-le"),
    "big-endian": lambda text: b"\xfe\xff" + text.encode("utf-16-be"),
    "without its mark": lambda text: text.encode("utf-16-le"),
    "lines of Windows": lambda text: text.replace("\n", "\r\n").encode(),
    "UTF-32": lambda text: text.encode("utf-32"),
}


@pytest.mark.parametrize("kind", SAVED)
def test_a_text_file_is_read_however_it_was_saved(kind: str) -> None:
    save = SAVED[kind]
    assert json.loads(decode_text(save('{"TOK":\n "5"}'), "the file")) == {"TOK": "5"}
    for text in ("00ff7a", "00ff7a\n", "0x00FF7A\n", '"00ff7a"', "00ff\n7a\n"):
        assert saved_hex(save(text)) == b"\x00\xff\x7a"


@pytest.mark.parametrize(
    "raw",
    [
        "hunter2\nb\ngr\xfcn".encode("cp1252"),
        b"\xef\xbb\xbfhunter2\nb\n\xfc",
        "hunter2\nb\nc".encode("utf-16")[:-1],
        b"\xfe\xff" + "hunter2\nb\nc".encode("utf-16-be")[:-1],
    ],
)
def test_invalid_bytes_are_located_and_never_quoted(raw: bytes) -> None:
    with pytest.raises(InvalidInput, match=r"^login\.txt .*line 3") as caught:
        decode_text(raw, "login.txt")
    assert "hunter2" not in repr(caught.value)
    assert caught.value.__context__ is None
    assert decode_text(raw, "login.txt", errors="replace").startswith("hunter2\nb\n")


@given(st.text(st.characters(codec="utf-8", exclude_characters="\0\ufeff")))
def test_any_text_is_decoded_as_it_was_saved(text: str) -> None:
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-32"):
        assert decode_text(text.encode(encoding), "the file") == text


def test_what_is_not_hexadecimal_is_rejected() -> None:
    for raw in (b"xyz", b"012", b"00 zz"):
        with pytest.raises(InvalidInput, match="expected hexadecimal digits"):
            saved_hex(raw)


def test_base64_in_lines_and_quotes() -> None:
    for text in ("cHNidP8=", "cHNidP8=\n", "cHNi\r\ndP8=", ' "cHNidP8=" ', "cHNidP8"):
        assert saved_base64(text) == b"psbt\xff"
    assert saved_base64("-_-_") == saved_base64("+/+/")  # as URLs and tokens have it
    for text in ("cHNid", "cHNi*P8="):
        with pytest.raises(InvalidInput, match="not base64"):
            saved_base64(text)


@pytest.mark.parametrize(
    ("name", "meant"),
    [("alcie", "alice"), ("Alice", "alice"), ("allice", "alice"), ("BOB", "bob"), ("zoe", "")],
)
def test_the_likeliest_name_is_asked_for(name: str, meant: str) -> None:
    assert suggest_nearest_name(name, ["alice", "bob", "carol"]) == (
        f"did you mean {meant}?" if meant else ""
    )


def test_a_name_loses_what_stands_round_it_only() -> None:
    assert clean_pasted_text(" \u201cMy TOK\u201d\n") == "My TOK"


def test_names_that_look_alike_are_one_at_a_glance() -> None:
    assert len({fold_lookalikes(name) for name in ("LOANS1", "loansl", "L0ansI", "10ANS1")}) == 1
    assert fold_lookalikes("LOANS") != fold_lookalikes("LOAMS")


@pytest.mark.parametrize(
    ("said", "counts"),
    [(None, None), (0, None), (-3, None), (1, 1), (7, 7), (0.99 * 45_330, 44_877), (7.0, 7)],
)
def test_to_take_at_least_nothing_is_to_name_no_limit(said: object, counts: int | None) -> None:
    assert at_least(said, "units") == counts


@given(st.integers(1, 21 * 10**14), st.sampled_from(["amount={}", "label=Tea&amount={}00&x=1"]))
def test_a_link_pays_exactly_its_amount(sats, query):
    link = f"bitcoin:{ADDRESS}?" + query.format(f"{sats // 10**8}.{sats % 10**8:08}")
    assert (
        parse_payment(link, None)
        == parse_payment(None, link)
        == parse_payment(sats, link)
        == (sats, ADDRESS)
    )
    with pytest.raises(InvalidInput):
        parse_payment(sats + 1, link)


@pytest.mark.parametrize("amount", ["", "1,5", "1e3", "-1", "0.000000001", "1&amount=2", "9" * 99])
def test_a_link_with_an_unclear_amount_is_refused(amount):
    with pytest.raises(InvalidInput):
        parse_payment(None, f"bitcoin:{ADDRESS}?amount={amount}")


def test_a_point_before_three_digits_has_two_meanings():
    assert re.findall(r"write (\d+)", make_number_hint("1.000")) == ["1000", "100000000"]
    assert re.findall(r"write (\d+)", make_number_hint("1.000", "units")) == ["1000"]
    assert re.findall(r"write (\d+)", make_number_hint("1.000.000")) == ["1000000"]


@pytest.mark.parametrize("text", ["1 000,500", "1'000,500", "0,005"])
def test_no_hint_reads_a_decimal_comma_as_a_separator_of_thousands(text):
    assert re.findall(r"write (\d+)", make_number_hint(text)) == (
        ["500000"] if text == "0,005" else []
    )


@pytest.mark.parametrize(
    "raw", [b"", b"{", b'{"a":1,"a":2}', b"[" * 100_000, b"9" * 5_000, b"\xff"], ids=len
)
def test_a_file_that_is_no_clear_json_is_refused(raw):
    with pytest.raises(InvalidInput):
        decode_json_file(raw)
