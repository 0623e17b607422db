"""Runs `grail_devnet.backend.relay`. Containers start with this command."""

import sys

from grail_devnet.backend import relay

if __name__ == "__main__":
    sys.exit(relay.main())
