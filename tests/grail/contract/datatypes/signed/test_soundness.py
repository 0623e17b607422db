"""A prover who chooses every private value proves only the message that was signed."""

from dataclasses import replace
from functools import cache

import pytest
from sample_apps.signed_apps import Voucher

from grail import Signed, native
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.signed import text
from grail.contract.datatypes.signed.keys import PublicKey, derive_storable_key, hash_public_key
from grail.contract.datatypes.signed.parameter import build_message_type
from grail.crypto.babyjub import BASE, ORDER
from grail.crypto.poseidon import poseidon
from grail.protocol.charms.fact_list import Name
from grail.zk.circuit import Circuit
from grail.zk.program import evaluate
from grail.zk.r1cs import MODULUS, evaluate_combination

TYPE = build_message_type("voucher", Signed[Voucher], FIELD_CLASSES)
KEY, SCOPE = derive_storable_key(bytes(32)), (11, 22)


class Call:
    def __init__(self, facts):
        self.fact = facts.__getitem__

    def leaves_out(self, *_):
        return False


@cache
def built():
    """The inputs are the key, the app and the network, and then those of the message."""
    circuit = Circuit()
    key, app, network = map(circuit.private, ("key", "app", "network"))
    message = TYPE.given(Call({Name.SELF: app, Name.NET: network}), circuit.private)
    message.require_signed(PublicKey(key))
    return circuit, circuit.program(), circuit.r1cs().serialize()


def signed(key=KEY, shape=TYPE.shape, scope=SCOPE):
    return [
        hash_public_key(KEY.public),
        *SCOPE,
        *text.parse_message(text.sign_message(key, shape, scope, [1, 5]))[1],
    ]


def is_proven(inputs):
    _, program, r1cs = built()
    return native.r1cs_check(r1cs, native.program_run(program, inputs)) is None


def choices(constraints, given, witness):
    """Return the wires in which a prover may have a choice, once he has chosen these inputs.

    A wire has one value if a constraint is linear in it alone, or if it is a bit of such wires. 254
    bits can also spell the value plus r: `test_Z3` of the bits shows that `to_all_bits` refuses it.
    """
    fixed, booleans, waiting = {0, *given}, set(), []
    for each in constraints:
        a, b, c = each
        if len(a) == 1 and (b, c) == ({**a, 0: MODULUS - 1}, {}):
            booleans.update(a)
            continue
        waiting = [left for left in (each, *waiting) if not fixes(left, fixed, booleans, witness)]
    return set(range(len(witness))) - fixed


def fixes(constraint, fixed, booleans, witness):
    a, b, c = constraint
    if not fixed.issuperset(a):
        a, b = b, a
    if not fixed.issuperset(a):
        return False
    factor = evaluate_combination(a, witness)
    row = {w: (factor * b.get(w, 0) - c.get(w, 0)) % MODULUS for w in {*b, *c} - fixed}
    weights = sorted(filter(None, row.values()))
    are_bits = booleans.issuperset(row) and weights == [1 << at for at in range(len(row))]
    if len(weights) > 1 and not are_bits:
        return False
    fixed.update(wire for wire, weight in row.items() if weight)
    return True


def test_Z1_a_prover_who_chooses_every_private_value_finds_no_second_result():
    (circuit, program, _), honest = built(), signed()
    assert is_proven(honest)
    witness, constraints = evaluate(program, honest), [*circuit.r1cs().constraints]
    assert choices(constraints, circuit.given, witness) <= circuit.auxiliary
    assert choices(constraints[1:], circuit.given, witness) - circuit.auxiliary
    for at in range(len(honest)):
        for other in (honest[at] + 1, -honest[at], honest[at] + ORDER):
            assert not is_proven([*honest[:at], other % MODULUS, *honest[at + 1 :]])


@pytest.mark.parametrize(
    "other",
    [
        {"key": derive_storable_key(b"\1" * 32)},
        {"scope": (12, 22)},
        {"scope": (11, 23)},
        {"scope": (22, 11)},
        {"shape": replace(TYPE.shape, name="Refund")},
        {"shape": replace(TYPE.shape, fields=TYPE.shape.fields[::-1])},
        {"shape": replace(TYPE.shape, fields=(("channel", "Number"), ("total", "I64")))},
    ],
)
def test_a_signature_for_another_key_app_network_or_type_proves_nothing(other):
    assert not is_proven(signed(**other))


def test_Z4_a_stored_key_of_small_order_signs_nothing():
    r8 = BASE.times(5)
    assert not is_proven([poseidon([0, 1]), *SCOPE, 1, 5, 0, 1, r8.x, r8.y, 5])


def test_the_constraints_are_those_of_the_manual():
    """Other constraints would also change the ids of apps."""
    assert len(built()[0].constraints) == 5_552
