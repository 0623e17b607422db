"""A callee's view may read a third app, if the reader has a field for that app."""
# ruff: noqa: ARG002 -- an action takes `tx`

import pytest

import grail
from grail import U64, action
from grail.errors import InvalidInput


class Gauge(grail.PooledApp):
    apps_may_read = True
    rate: U64

    @action
    def set_rate(self, tx, rate: U64):
        self.rate = rate


class Wrapper(grail.PooledApp):
    apps_may_read = True
    gauge: Gauge
    factor: U64 = 3

    @action
    def double(self, tx):
        self.factor *= 2

    def worth(self, shares: U64) -> U64:
        return shares * self.factor * self.gauge.rate


class BlindReader(grail.PooledApp):
    apps_may_read = True
    wrapper: Wrapper
    seen: U64 = 0

    @action
    def look(self, tx, shares: U64):
        self.seen = self.wrapper.worth(shares)


class Reader(BlindReader):
    gauge: Gauge

    @action
    def set_and_look(self, tx, rate: U64):
        tx.call(self.gauge.set_rate(rate))
        self.look(tx, 1)

    def unit_worth(self) -> U64:
        return self.wrapper.worth(1)


class TwoGauges(BlindReader):
    first: Gauge
    second: Gauge


class Outer(grail.PooledApp):
    reader: Reader
    wrapper: Wrapper
    gauge: Gauge
    seen: U64 = 0

    @action
    def look(self, tx):
        self.seen = self.reader.unit_worth()


def deploy_gauges(network):
    alice = network.wallet("alice")
    gauge = alice.deploy(Gauge(rate=5), name="GAUGE")
    other = alice.deploy(Gauge(rate=7), name="OTHER")
    return alice, gauge, other, alice.deploy(Wrapper(gauge=gauge))


def check_reads(network):
    alice, gauge, other, wrapper = deploy_gauges(network)
    with pytest.raises(InvalidInput, match="got OTHER, expected GAUGE"):
        alice.deploy(Reader(wrapper=wrapper, gauge=other))
    reader = alice.deploy(Reader(wrapper=wrapper, gauge=gauge))
    alice.use(reader.look(2))
    assert reader.state.seen == 2 * 3 * 5
    alice.use(reader.set_and_look(11))
    assert reader.state.seen == 3 * 11
    return alice, gauge, other, wrapper, reader


def test_a_view_reads_a_third_app_in_python_and_in_circuits():
    sim = grail.simulate()
    alice, gauge, other, wrapper, reader = check_reads(sim)
    for first, second in (gauge, other), (other, gauge):
        app = alice.deploy(TwoGauges(wrapper=wrapper, first=first, second=second))
        alice.use(app.look(1))
        assert app.state.seen == 3 * 11
    outer = alice.deploy(Outer(reader=reader, wrapper=wrapper, gauge=gauge))
    alice.use(outer.look())
    assert outer.state.seen == 3 * 11
    sim.check()


@pytest.mark.nightly
def test_a_view_reads_a_third_app_on_a_chain():
    with grail.local(1, 1, automine=True) as net:
        check_reads(net)


def test_a_reader_without_the_field_is_told_what_to_declare():
    alice, _, _, wrapper = deploy_gauges(grail.simulate())
    with pytest.raises(InvalidInput) as caught:
        alice.deploy(BlindReader(wrapper=wrapper))
    assert "gauge: Gauge" in caught.value.hint


def test_an_app_that_reads_no_view_may_name_another_app():
    class Bystander(grail.PooledApp):
        wrapper: Wrapper
        gauge: Gauge
        seen: U64 = 0

        @action
        def look(self, tx):
            self.seen = self.wrapper.factor + self.gauge.rate

    alice, _, other, wrapper = deploy_gauges(grail.simulate())
    app = alice.deploy(Bystander(wrapper=wrapper, gauge=other))
    alice.use(app.look())
    assert app.state.seen == 3 + 7


@pytest.mark.nightly
def test_the_audit_gives_both_apps_the_same_third_app():
    class Audited(Reader):
        @grail.invariant
        def both_see_one_gauge(self, step):
            if step.action != "look":
                return self.gauge.rate == self.wrapper.gauge.rate
            return self.seen == step.args.shares * self.wrapper.factor * self.gauge.rate

    audit = Audited.audit(quick=True)
    assert not audit.broken, audit
    assert all(accepted for _, accepted, _ in audit.actions), audit
