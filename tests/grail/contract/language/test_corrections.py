"""Classes that earlier releases compiled to other rules, refused, or gave more than one id."""

import pytest
from two_meanings import app_of

import grail
from grail.contract.language import edition
from grail.contract.pooled_compiler import describe, describe_as_released
from grail.errors import InvalidInput


def app_with(fields, parameters, *lines):
    body = "".join(f"        {line}\n" for line in lines)
    return app_of(f"    {fields}\n    @action\n    def go(self, tx, {parameters}):\n{body}")


def messages(description):
    ways = description.method("go").ways
    return {each.message for way in ways for each in getattr(way, "claims", [way])}


def test_each_release_that_lacks_a_correction_is_tried():
    assert edition.differing() == [*reversed(edition.Edition)][1:]
    for release in edition.differing():
        with edition.earlier(release):
            assert all(each.applies == (each.since <= release) for each in edition.Correction)


@pytest.mark.parametrize("text", ['"item %s" % n', '"item {}".format(n)', '"%r" % tx.sender'])
def test_a_text_that_is_formatted_from_a_value_is_refused(text):
    app = app_with('name: str = ""', "n: U64", "tx.require(n < 9)", f"self.name = {text}")
    with pytest.raises(InvalidInput, match=r"\.py:6: "):
        describe(app)


def test_an_app_that_was_deployed_with_such_a_text_keeps_its_rules():
    app = app_with('name: str = ""', "n: U64", "tx.require(n < 9)", 'self.name = "item %s" % n')
    assert describe_as_released(app, edition.Edition.THIRD) is not None


@pytest.mark.parametrize("rule", ["tx.require(n < 9, said)", "assert n < 9, said"])
def test_a_message_may_name_a_number_and_keeps_its_id(rule):
    app = app_with("last: U64 = 0", "n: U64", 'said = "%s is large" % n', rule, "self.last = n")
    now, then = describe(app), describe_as_released(app, edition.Edition.THIRD)
    assert "n is large" in messages(now)
    assert now.compiled.vk == then.compiled.vk


@pytest.mark.parametrize("rule", ["tx.require(n < 9, {})", "assert n < 9, {}"])
def test_a_message_that_shows_an_object_gives_one_id(rule):
    lines = rule.format('f"{tx} of {self}"'), "self.last = n"
    assert not any(
        "0x" in each for each in messages(describe(app_with("last: U64 = 0", "n: U64", *lines)))
    )


def test_a_message_has_no_memory_address():
    rule = 'tx.require(tx.sender == self.keeper, f"{tx.sender} is not {self.keeper}: {on}")'
    app = app_with("keeper: Owner", "on: bool", rule, "tx.require(on)")
    assert "this Owner is not keeper: a condition" in messages(describe(app))


@pytest.mark.parametrize("call", ["self.oracle, 6", "key, 6, of=self.oracle"])
def test_a_price_that_nobody_could_sign_is_refused(call):
    lines = f"price.require_signed({call})", "tx.require((price.value > 1) & (key == key))"
    with pytest.raises(InvalidInput, match=r"\.py:5: "):
        describe(app_with("oracle: Owner", "price: Price, key: OracleKey", *lines))


def test_an_item_may_get_the_value_of_the_last():
    app = app_with("items: list[U64] = [1, 2, 3]", "i: U64", "self.items[i] = self.items[-1]")
    assert grail.compile_app(app).circuits.keys() == {"deploy", "go"}
