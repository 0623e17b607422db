"""Runs `grail_devnet.bitcoin_core.bitcoind_binary`. It prints a bitcoind's path."""

import sys

from grail_devnet.bitcoin_core import bitcoind_binary

if __name__ == "__main__":
    sys.exit(bitcoind_binary.main())
