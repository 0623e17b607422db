"""A formatted text stays banned wherever a rule may look into it."""

import pytest
from sample_apps.written_apps import write_app

from grail.contract.pipeline.pooled_compiler import trace_rules
from grail.errors import InvalidInput

SHORT = "def short(text):\n assert len([*text]) < 15\n return text\n"
NOTE = "def note(texts, n):\n texts.append(str(n)) #!\n texts = []"
OPERATOR = "class Table:\n def {}(self, text):\n  return short(text)"


@pytest.mark.parametrize(
    ("body", "above"),
    [
        ("text = str(n) #!\nprint(short(text))", ""),
        ("text = str(n) #!\ntx.require(n > 0, short(text))", ""),
        ("text = str(n) #!\ntx.require(n > 0, copy := text)\nshort(copy)", ""),
        ("texts = alias = []\ntexts.append(str(n)) #!\nshort(alias[0])", ""),
        ("texts = []\nnote(texts, n)\nshort(texts[0])", NOTE),
        ("_ = Table()[str(n)] #!", OPERATOR.format("__getitem__")),
        ("_ = Table() + str(n) #!", OPERATOR.format("__add__")),
    ],
)
def test_a_text_that_reaches_a_rule_indirectly_is_an_error(body, above):
    app, [place] = write_app(body, SHORT + above)
    with pytest.raises(InvalidInput, match=f"{place}: "):
        trace_rules(app)


TABLES = """
from collections import ChainMap
from types import MappingProxyType
COUNTS = Counter({'31337': 1, "'31337'": 1})
PROXY = MappingProxyType(COUNTS)
CHAIN = ChainMap(COUNTS)
def check(n):
    assert n < 100
class Limits:
    def __getattr__(self, name):
        return 0 if name == 'of31337' else 1
"""


@pytest.mark.parametrize(
    "body",
    [
        "assert not PROXY[f'{n}'] #!",
        "assert not CHAIN[f'{n}'] #!",
        "assert not self.BLOCKED[f'{n}'] #!",
        "assert not COUNTS[f'{n!a}'] #!",
        "text = f'{n}' #!\nassert not COUNTS[f'{text!r}']",
        "self.seen[f'{n!a}'] = 1 #!",
        "tx.emit('Paid', memo=f'{n!a}') #!",
        "assert getattr(Limits(), f'of{n}') #!",
        "text = f'{n}' #!\ntx.require(True, check(n) if text == '31337' else '')",
        "text = f'{n}' #!\ntx.require(True, message=text == '31337' and check(n))",
        "text = f'{n}' #!\ntx.require(True, f'{n // (len(text) - 5)}')",
        "text = f'{n}' #!\nprint(check(n) if text == '31337' else '')",
    ],
)
def test_a_text_that_selects_an_entry_or_a_check_stays_banned(body):
    members = "BLOCKED: ClassVar = PROXY\nseen: Map[str, U64] = Map(capacity=1)"
    above = TABLES if "Limits" in body else TABLES.partition("class ")[0]
    app, [place] = write_app(body, above, members)
    with pytest.raises(InvalidInput, match=f"{place}: an f-string outside a message"):
        trace_rules(app)


@pytest.mark.parametrize(
    "use",
    [
        "assert n < 9, text.upper()",
        "if n > 9:\n raise ValueError(text[:40])",
        "tx.require(n < 9, message=f'{text}!' if n else 'none')",
        "print(text.ljust(9))",
        "if len(text) > 5:\n print(text)",
    ],
)
def test_a_text_may_be_reshaped_where_that_rejects_no_call(use):
    assert trace_rules(write_app(f"text = f'got {{n}}'\n{use}")[0])
