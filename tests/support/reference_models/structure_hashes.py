"""`grail.hash` of integers, bytes, None and lists, written from the protocol page."""

from reference_models.slow_spells import R, fe, poseidon


def shape_of(value):
    if isinstance(value, list):
        return f"({''.join(map(shape_of, value))})"
    return str(len(numbers_of(value)))


def numbers_of(value):
    if value is None:
        return []
    if isinstance(value, list):
        return [number for item in value for number in numbers_of(item)]
    if isinstance(value, bytes):
        return [int.from_bytes(value[:16]), int.from_bytes(value[16:])]
    return [value % R]


def reference_hash(parts):
    numbers = numbers_of(parts)
    if all(isinstance(part, int | bytes) for part in parts):
        return poseidon((int.from_bytes(b"hash of an app"), *numbers)) % 2**253
    state = fe(b"shape" + shape_of(parts).encode())
    while True:
        state = poseidon((int.from_bytes(b"hash of a structure"), state, *numbers[:14]))
        del numbers[:14]
        if not numbers:
            return state % 2**253
