"""zkBTC, a token backed by bitcoin: deposits, peg-in, peg-out, and changes of the operators."""

from grail.moved import names_of

__getattr__ = names_of("grail.apps.zkbtc.rules")
