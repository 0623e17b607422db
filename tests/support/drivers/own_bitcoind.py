"""A bitcoind as a user runs it, on regtest or on a private signet. It calls only given peers."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Self

from harness.waiting import until

from grail.errors import GrailError
from grail.node.node import Node, NodeSync
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.bitcoin_core import bitcoind_binary


class OwnBitcoind:
    """A running node: `url`, `cookie`, `peer` (its address for other nodes), and a client `node`.

    - `challenge`: the script of a signet. Without it, the node is on regtest.
    - `address`: the address at which it listens, for RPC and for peers.
    - `peers`: the `peer` of each node to which it connects.
    - `login`: USER:PASSWORD in place of a cookie.
    - `prefix`: words before the command, such as `ip netns exec NAME`.
    - `allow`: the addresses that may call its RPC, as for `-rpcallowip`.
    """

    def __init__(
        self,
        folder: Path,
        *,
        challenge: bytes = b"",
        address: str = "127.0.0.1",
        rpc_port: int = 0,
        port: int = 0,
        peers: Sequence[str] = (),
        login: str = "",
        options: Sequence[str] = (),
        prefix: Sequence[str] = (),
        allow: Sequence[str] = (),
    ) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.log, self.cookie = folder / "log", folder / "cookie"
        chain = ["-signet", f"-signetchallenge={challenge.hex()}"] if challenge else ["-regtest"]
        access = [f"-rpccookiefile={self.cookie}"]
        # This option forbids -connect. Without seeds, the node still knows no address to call.
        nobody = [] if "-privatebroadcast" in options else ["0"]
        if login:
            self.cookie.write_text(f"{login}\n")
            user, _, password = login.partition(":")
            access = [f"-rpcuser={user}", f"-rpcpassword={password}"]
        with reserve_free_ports(2) as free, self.log.open("ab") as log:
            rpc_port, port = rpc_port or free[0], port or free[1]
            self.url, self.peer = f"http://{address}:{rpc_port}", f"{address}:{port}"
            command = [
                *(*prefix, str(bitcoind_binary.find()), *chain, f"-datadir={folder}", *access),
                *(f"-rpcbind={address}", f"-rpcport={rpc_port}"),
                *(f"-rpcallowip={each}" for each in (address, "127.0.0.1", *allow)),
                *("-listen=1", f"-bind={self.peer}", "-whitelist=noban@0.0.0.0/0"),  # no delays
                *(f"-connect={peer}" for peer in peers or nobody),
                *("-dnsseed=0", "-fixedseeds=0", "-listenonion=0", "-natpmp=0", "-discover=0"),
                *("-txindex=1", "-dbcache=16", "-maxsigcachesize=1", "-nodebuglogfile"),
                *options,
            ]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
            self.node = NodeSync(Node(self.url, self.cookie))
            try:
                until(self._is_up)
            except BaseException:
                self.close()
                raise

    def _is_up(self) -> bool:
        assert self.process.poll() is None, self.log.read_text()[-2_000:]
        with contextlib.suppress(GrailError):
            return self.node.getblockcount() >= 0
        return False

    def close(self) -> None:
        self.node.close()
        self.process.terminate()
        self.process.wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
