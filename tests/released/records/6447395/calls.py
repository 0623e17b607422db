"""The calls that networks.py interrupts. A test repeats one with `CALLS[NAME](net, wallet)`."""


def pay(net, wallet):
    return wallet.pay(50_000, net.existing("alice"))


def swap(net, wallet, once=None):
    return wallet.swap(net.app("POOL"), "USD", 10**6, once=once)


def swap_along_a_route(net, wallet):
    """After it has paid, the best route is the other pool."""
    return wallet.swap(net.route("USD", "GOLD", 10**6, among=[net.app("POOL"), net.app("OTHER")]))


def send_block(net, wallet, once=None):
    with wallet.together(once=once) as steps:
        bought = steps.swap(net.app("POOL"), "USD", 10**6)
        steps.use(net.app("SAFE").put(bought.amount_out))
    return steps.receipt


def send_staged_block(net, wallet):
    with wallet.together() as steps:
        bought = steps.swap(net.app("POOL"), "USD", 10**6)
        steps.add_liquidity(net.app("POOL"), bought.amount_out)
    return steps.receipt


def send_block_with_exact_purchases(net, wallet):
    """After it has paid, the same purchase costs more."""
    with wallet.together() as steps:
        bought = steps.swap(net.app("POOL"), "USD", buy=10**6)
        steps.swap(net.app("OTHER"), "USD", buy=bought.amount_out)
    return steps.receipt


def send_block_through_an_adapter(net, wallet):
    """After it has paid, the pool gives less than this minimum."""
    with wallet.together() as steps:
        bought = steps.use(net.app("ROUTER").buy(10**7, 4_950_000))
        steps.use(net.app("SAFE").put(bought.gets["GOLD"]))
    return steps.receipt


CALLS = {
    "payment": pay,
    "swap": swap,
    "keyed swap": lambda net, wallet: swap(net, wallet, once="monday"),
    "routed swap": swap_along_a_route,
    "block": send_block,
    "keyed block": lambda net, wallet: send_block(net, wallet, once="monday"),
    "staged block": send_staged_block,
    "block with exact purchases": send_block_with_exact_purchases,
    "block through an adapter": send_block_through_an_adapter,
}
