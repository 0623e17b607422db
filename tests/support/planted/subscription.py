"""A prepaid subscription: the provider takes a fee for each month that has begun."""

import grail
from grail import U64, Guarded, Owner, PooledApp, Token, action

MONTH = 4_320


class Subscription(PooledApp):
    """Subscribers put in some months ahead, and take back what was not used when they leave."""

    provider: Owner
    money: Token
    fee: U64  # for a month

    class Plan(Guarded):
        owner: Owner
        paid_until: U64

    def start(self, tx):
        tx.require(self.fee > 0, "a subscription costs something")

    def due(self, plan: Plan, height: U64):
        """The fees of the months that have begun since the last one that was paid."""
        late = max(height + MONTH, plan.paid_until) - plan.paid_until
        return min(late // MONTH * self.fee, plan.holds(self.money))

    @action
    def subscribe(self, tx, months: U64):
        """Pay for the first month, and put in the fees of the others."""
        tx.require(months >= 2, "two months at least")
        tx.require(months <= 24, "two years at most")
        tx.pay_in(self.money, self.fee)
        plan = self.Plan(owner=tx.sender, paid_until=tx.height + MONTH)
        tx.open(plan, {self.money: (months - 1) * self.fee})

    @action
    def extend(self, tx, plan: Plan, months: U64):
        """Put in the fees of more months."""
        tx.require(tx.sender == plan.owner, "this is somebody else's plan")
        tx.require(months > 0, "no month")
        tx.pay_in(self.money, months * self.fee, to=plan)

    @action
    def charge(self, tx, plan: Plan):
        """The provider takes the fee of a month that has begun."""
        tx.require(tx.sender == self.provider, "only the provider charges")
        tx.require(tx.height >= plan.paid_until, "this month is paid")
        tx.pay_out(self.money, self.fee, out_of=plan)
        plan.paid_until += MONTH

    @action
    def cancel(self, tx, plan: Plan):
        """Leave: what is due goes to the provider, the rest back to the subscriber."""
        tx.require(tx.sender == plan.owner, "this is somebody else's plan")
        due = self.due(plan, tx.height)
        tx.leave(self.money, self.holds(self.money) + due)
        tx.close(plan)

    @action
    def collect(self, tx):
        """The provider takes what was paid."""
        tx.require(tx.sender == self.provider, "only the provider collects")
        tx.pay_out(self.money, self.holds(self.money))

    @grail.invariant
    def owners_keep_their_coins(self, step: grail.Step) -> bool:
        """Only the provider takes from others' plans: one fee, for a month that has begun."""
        if step.action != "charge":
            return all(plan.owner == step.sender for plan in step.closed(self.Plan))
        plan = step.args.plan
        [now] = [p for p in step.coins(self.Plan) if p.serial == plan.serial]
        took = plan.holds(self.money) - now.holds(self.money)
        return (
            step.sender == self.provider
            and took == self.fee
            and plan.paid_until <= step.height
            and now.paid_until - plan.paid_until == 4_320
        )

    @grail.invariant
    def nobody_pays_a_month_twice(self, step: grail.Step) -> bool:
        """Who leaves pays for the months that have begun, and gets all the rest."""
        if step.action != "cancel":
            return True
        plan = step.args.plan
        begun = 0
        while plan.paid_until + begun * 4_320 <= step.height:
            begun += 1
        held = plan.holds(self.money)
        return step.gets(step.sender, self.money) == max(0, held - begun * self.fee)

    @grail.invariant
    def a_subscription_costs_something(self, _: grail.Step) -> bool:
        """No month is free."""
        return self.fee > 0

    @grail.invariant
    def months_have_a_price(self, step: grail.Step) -> bool:
        """A new plan is paid for its first month, and all months cost the same."""
        if step.action == "subscribe":
            [plan] = step.opened(self.Plan)
            first = self.holds(self.money) - step.before.holds(self.money)
            paid = -step.gets(step.sender, self.money)
            return (
                first == self.fee
                and paid == step.args.months * self.fee
                and plan.owner == step.sender
                and plan.paid_until == step.height + 4_320
                and 2 <= step.args.months <= 24
            )
        if step.action == "extend":
            was = step.args.plan
            [now] = [p for p in step.coins(self.Plan) if p.serial == was.serial]
            more = now.holds(self.money) - was.holds(self.money)
            return (
                was.owner == step.sender
                and more == step.args.months * self.fee
                and -step.gets(step.sender, self.money) == step.args.months * self.fee > 0
            )
        return True
