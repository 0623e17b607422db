"""A program for a released version. It is killed when the node has its payment.

python killed_payer.py open | keep | CALL KEY
"""

import os
import signal
import sys
from itertools import count
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))  # this file runs as a script

from sample_apps import renamed_shop

import grail
from grail.payments.session import Session

NETWORK = "killed"


def find_shops(net):
    east = net.app("EAST")
    west = net.app("WEST")
    return renamed_shop.Shops(net, net.wallet("alice"), net.token("GOLD"), east, west)


def start_keeper(shops):
    erin = shops.net.wallet("erin")
    keeper = erin.keep()

    @keeper.on_event(shops.west, "Put", confirmations=1, since=0)
    def collect(event, once):
        for index, units in enumerate((event.n, 1, 2)):
            erin.use(shops.east.take(units), once=f"{once}-{index}")

    return keeper


def kill_after_broadcast(number):
    publish = Session.publish
    broadcasts = count(1)

    async def publish_and_die(session, tx):
        await publish(session, tx)
        if next(broadcasts) == number:
            os.kill(os.getpid(), signal.SIGKILL)

    Session.publish = publish_and_die


def main(command, once=""):
    with grail.connect(NETWORK, progress=False) as net:
        if command == "open":
            renamed_shop.open_shops(net)
        elif command == "keep":
            kill_after_broadcast(2)
            start_keeper(find_shops(net)).step()
        else:
            kill_after_broadcast(1)
            getattr(renamed_shop, command)(find_shops(net), 100, once or None)


if __name__ == "__main__":
    main(*sys.argv[1:])
