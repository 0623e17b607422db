"""Vesting that its owner can revoke."""

from typing import NamedTuple

from scenarios.ports import funded, run, with_and_without_proofs

from grail import U64, Map, Owner, PooledApp, Token, action


class Schedule(NamedTuple):
    total: U64
    released: U64
    start: U64
    cliff: U64
    duration: U64
    step: U64
    revocable: bool


def vested(schedule, now):
    if now < schedule.start + schedule.cliff:
        return 0
    if now >= schedule.start + schedule.duration:
        return schedule.total
    steps, _ = divmod(now - schedule.start, schedule.step)
    return schedule.total * steps * schedule.step // schedule.duration


class Vesting(PooledApp):
    """OpenZeppelin's revocable vesting, with a cliff, for many beneficiaries."""

    token: Token
    owner: Owner
    schedules: Map[Owner, Schedule] = Map()

    @action
    def grant(  # noqa: PLR0917
        self,
        tx,
        to: Owner,
        total: U64,
        cliff: U64,
        duration: U64,
        step: U64 = 1,
        revocable: bool = True,
    ):
        tx.require(tx.sender == self.owner, "only the owner")
        tx.require(to not in self.schedules, "has a schedule")
        tx.require(0 < step <= duration and cliff <= duration, "bad times")
        tx.pay_in(self.token, total)
        self.schedules[to] = Schedule(total, 0, tx.height, cliff, duration, step, revocable)

    def releasable(self, who: Owner):
        if who not in self.schedules:
            return 0
        schedule = self.schedules[who]
        return vested(schedule, self.height) - schedule.released

    @action
    def release(self, tx):
        schedule = self.schedules[tx.sender]
        due = vested(schedule, tx.height) - schedule.released
        tx.require(due > 0, "no tokens are due")
        if schedule.released + due == schedule.total:
            del self.schedules[tx.sender]
        else:
            self.schedules[tx.sender] = schedule._replace(released=schedule.released + due)
        tx.pay_out(self.token, due)
        tx.emit("Released", to=tx.sender, amount=due)

    @action
    def revoke(self, tx, who: Owner):
        tx.require(tx.sender == self.owner, "only the owner")
        schedule = self.schedules[who]
        tx.require(schedule.revocable, "cannot revoke")
        earned = vested(schedule, tx.height)
        due, refund = earned - schedule.released, schedule.total - earned
        del self.schedules[who]
        for to, amount in ((who, due), (self.owner, refund)):
            if amount == 0:
                continue
            tx.pay_out(self.token, amount, to=to)
        return due, refund


def story(net):
    alice, bob, usd = funded(net, "USD")
    vesting = alice.deploy(Vesting(token=usd, owner=alice), name="VEST")
    alice.use(vesting.grant(bob, 1_000, cliff=10, duration=100, step=10))
    assert vesting.releasable(bob) == 0
    net.mine(22)
    assert bob.use(vesting.release()).gets == {"USD": 200}
    assert alice.use(vesting.revoke(bob)).returned == (0, 800)
    assert not vesting.state.schedules


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
