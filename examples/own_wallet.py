"""Trade with a key that Grail Pro never has: another program signs each transaction by PSBT.

`python examples/own_wallet.py` runs it on a network in this process; with a name, on the devnet
that `grail devnet up` started: `python examples/own_wallet.py default`.
"""

from __future__ import annotations

import secrets
import sys

from btclib_wallet.bip32 import rootxprv_from_seed
from btclib_wallet.psbt import Psbt
from btclib_wallet.psbt_signer import SoftwareSigner

import grail
from grail.commands.terminal import errors_in_one_line

TPRV = bytes.fromhex("04358394")
"""The version bytes of a private key for test networks (BIP 32)."""


def main(network: str | None = None) -> None:
    """Tell the story."""
    # This library stands for your wallet program. Grail Pro gets only its public descriptor.
    keys = SoftwareSigner(rootxprv_from_seed(secrets.token_bytes(32), TPRV))
    origin = f"{keys.master_fingerprint.hex()}/86h/1h/0h"
    descriptor = f"tr([{origin}]{keys.xpub('m/86h/1h/0h')}/0/*)"

    def sign(psbt: str) -> str:
        return keys.sign_psbt(Psbt.b64decode(psbt)).b64encode()

    with grail.connect(network) if network else grail.local(funds=0) as net:
        alice = net.wallet("alice")
        net.faucet(alice, 2_000_000)
        gold, usd = (alice.issue(10**7).token for _ in range(2))
        net.mine()
        pool = alice.create_pool(gold, 10**6, usd, 10**6).pool

        carol = net.import_wallet(f"carol-{origin[:8]}", descriptor, signer=sign)
        alice.transfer(usd, 50_000, carol)
        net.faucet(carol, 500_000)

        # With a signer, a call looks like that of any wallet.
        print(carol.swap(pool, usd, 1_000))

        # A person signs in two steps. If somebody else trades in between, nothing is sent.
        prepared = carol.prepare.swap(pool, usd, 2_000)
        print(prepared)
        alice.swap(pool, usd, 10)
        try:
            carol.submit(sign(prepared.psbt))
        except grail.Refused as refusal:
            print("too slow:", refusal)

        # The new PSBT conflicts with the first one, so at most one of them can pay.
        print(carol.submit(sign(carol.prepare.swap(pool, usd, 2_000).psbt)))
        print(carol.balance())


if __name__ == "__main__":
    with errors_in_one_line():
        main(*sys.argv[1:2])
