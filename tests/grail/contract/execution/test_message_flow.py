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
