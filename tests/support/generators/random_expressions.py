"""Random expressions of any types, also wrong ones, as the audit and `grail.verify` read them."""

from contextlib import suppress
from random import Random

from sample_apps.proved_apps import induction, module_of

from grail.contract.audit.evaluation.evaluator import InvariantEvaluator
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.steps import StepInput
from grail.contract.audit.views import to_builtin_value
from grail.contract.language.running import has_wide
from grail.verification import counterexamples, samples
from grail.verification.paths import Unreadable
from grail.verification.steps import StateOnly, translate_invariant

HEAD = """import enum, grail, hashlib
from grail import *
class Fee(enum.IntEnum):
    LOW = 1
    HIGH = 5
class App(PooledApp):
    n: U64 = 7
    s: I64 = -3
    f: bool = True
    o: Owner = NOBODY
    t: str = "x"
    h: Bytes32 = bytes(32)
    e: Fee = Fee.HIGH
    v: list[U64] = [1, 7]
    m: Map[U64, U64] = Map()
    def start(self, tx):
        self.m[7] = 1
    @action
    def go(self, tx):
        self.n += 1
"""
NUMBERS = (
    "self.n;self.s;self.f;self.e;Fee.LOW;True;0;2;-1;2**252;U64(self.n);I64(self.s);(U64(1) > 0)"
)
OTHERS = "self;self.o;NOBODY;None;self.t;'x';self.h;bytes(32);self.v;[1, 7];(1, 7);self.m;grail.hash(1);SATS"
FORMS = (
    *(f"({{}} {op} {{}})" for op in ["+", "-", "*", "//", "%", "**", "<<", ">>", "&", "|", "^", "<", ">=", "==", "==", "!=", "!=", "in", "and", "or"]),
    *(f"{f}({{}})" for f in ["-", "+", "~", "abs", "int", "bool", "len", "sum", "sorted", "bytes", "U64", "I64", "isqrt", "grail.hash", "sha256"]),
    *(f"{f}({{}}, {{}})" for f in ["min", "max", "divmod", "ceil_div", "self.m.get"]),
    "(not {})", "where({}, {}, {})", "mul_div({}, {}, {})", "({})[{}]", "self.v[{}]", "self.m[{}]",
    "({} in [{}])", "({} in {{{}}})", "self.v.count({})", "hashlib.sha256({}).digest()",
    "(({} == {}) - 2)", "sorted(self.v, reverse={})[0]",
)  # fmt: skip


def _expression(random, depth):
    if not depth:
        return random.choice(random.choice((NUMBERS, NUMBERS, OTHERS)).split(";"))
    form = random.choice(FORMS)
    parts = [_expression(random, random.randrange(depth)) for _ in range(3)]
    if form[4:6] in {"**", "<<", ">>"}:
        parts[1] = random.choice(("0", "1", "2", "True", "Fee.LOW", "self.n", "self.s"))
    return form.format(*parts)


def expressions(seed, count=40):
    """Return what `compared` finds for random expressions."""
    random = Random(seed)
    return compared([_expression(random, random.choice((1, 2))) for _ in range(count)])


def compared(texts):
    """Return how many results the model has, and the expressions for which its result is wrong.

    An expression stands in an invariant, or in a method of the app that the invariant calls.
    """
    functions = "".join(f"def f{at}(self):\n    return {each}\n" for at, each in enumerate(texts))
    module = module_of(
        f"{HEAD}{functions}def agrees(self, step):\n    return READ(self) == EXPECTED\n"
        "def ends(self, step):\n    return [READ(self)]\n"
        "def through_app(self):\n    return getattr(self, NAME)()\n"
    )
    app, names = module.App, [f"_f{at}" for at in range(len(texts))]
    app._agrees, app._ends = module.agrees, module.ends
    for name in names:
        setattr(app, name, getattr(module, name[1:]))
    proof = induction(app, [])
    chain, wait = proof.model.chain, StepInput(None)
    chain.used_names.update(names)
    state = chain.execute(StepInput(OWNERS[0], "deploy"), None).state
    view = counterexamples.build_plain_step(chain, state, wait, chain.execute(wait, state)).after
    values, read, wrong = samples.build_evaluator(proof, state, wait), 0, []

    evaluator = InvariantEvaluator(app)

    def in_model(invariant):
        with suppress(Unreadable):
            return bool(values(translate_invariant(proof.model, invariant, StateOnly(proof.state))))

    for name, text in zip(names, texts, strict=True):
        for function in getattr(app, name), module.through_app:
            module.NAME, module.READ = name, function
            if not in_model("_ends"):
                continue
            read, wide = read + 1, has_wide.set(True)
            try:
                module.EXPECTED = to_builtin_value(evaluator.adapt(module.READ)(view))
            except Exception as error:  # noqa: BLE001 -- any error makes an invariant false
                wrong.append(f"{text} raises {error!r:.80}")
            else:
                if type(module.EXPECTED) in {int, bool} and in_model("_agrees") is False:
                    wrong.append(f"{text} is {module.EXPECTED} by {module.READ.__name__}")
            finally:
                has_wide.reset(wide)
    return read, wrong
