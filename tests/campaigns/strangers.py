"""The story of docs/how-to/run-an-operator.md between machines. Run it as root: `unshare --net python FILE`.

Each person has a network namespace, a user id, a folder and a node. A bridge connects them, and
nothing else can be reached. The story also has cheats that must be refused, and restarts.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from drivers.own_bitcoind import OwnBitcoind
from drivers.private_signet import CHALLENGE, SignetMiner
from harness.waiting import until
from scenarios.founding_story import Chain, Story, pass_keys
from scenarios.operator_people import Person, stopped_at_the_end

from grail.crypto.schnorr import KeyPair
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter, Invite

ROOT = Path(__file__).resolve().parents[2]
NAMES = ("ann", "bob", "cat", "dan", "eve", "uma")
BRIDGE, FIRST_UID = "10.63.0.1", 63_000


def ip(*words: object, prefix: tuple[str, ...] = ()) -> None:
    subprocess.run([*prefix, "ip", *map(str, words)], check=True)


@contextlib.contextmanager
def machine(name: str, address: str) -> Iterator[tuple[str, ...]]:
    """Make a namespace at the bridge. Yields the words that run a command in it."""
    with subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE) as holder:
        there = Path(f"/proc/{holder.pid}/ns/net")
        until(lambda: there.readlink() != Path("/proc/self/ns/net").readlink())
        inside = "nsenter", f"--net={there}"
        ip("link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", holder.pid)
        ip("link", "set", name, "master", "bridge0", "up")
        ip("address", "add", f"{address}/24", "dev", "eth0", prefix=inside)
        for device in ("lo", "eth0"):
            ip("link", "set", device, "up", prefix=inside)
        yield inside


def as_user(uid: int) -> list[str]:
    """The words that run a command as a user who sees the programs, wherever they are installed."""
    needed = [ROOT, Path(sys.base_prefix), Path(sys.prefix)]
    mounts: list[str] = []
    for path in dict.fromkeys([*needed, *map(Path.resolve, needed)]):  # a prefix may be a link
        closed = [each for each in (*reversed(path.parents), path) if not each.stat().st_mode & 1]
        if closed:
            below = [each for each in reversed(path.parents) if closed[0] in each.parents]
            mounts += [word for each in below for word in ("--dir", str(each))]
            mounts = ["--tmpfs", str(closed[0]), *mounts, "--ro-bind", str(path), str(path)]
    user = "setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"
    return ["bwrap", "--dev-bind", "/", "/", *mounts, "--cap-add", "ALL", *user]


def person(
    stack: contextlib.ExitStack, root: Path, number: int, peer: str
) -> tuple[Person, OwnBitcoind]:
    name, address, uid = NAMES[number], f"10.63.0.{11 + number}", FIRST_UID + number
    home, inside = root / name, stack.enter_context(machine(NAMES[number], address))
    home.mkdir(mode=0o700)
    login = f"{name}:{os.urandom(8).hex()}"
    node = OwnBitcoind(
        home / "node",
        challenge=CHALLENGE,
        address=address,
        peers=[peer],
        login=login,
        prefix=inside,
        allow=[BRIDGE],
    )
    stack.enter_context(node)
    environment = {"HOME": str(home), "XDG_CACHE_HOME": str(home / "cache")}
    url, prefix = f"https://{address}:8443", [*inside, *as_user(uid)]
    made = Person(name, home, node.url, node.cookie, url, prefix, environment, uid)
    made.owns(home)
    return made, node


def refused(who: Person, rule: str, *words: object) -> None:
    done = who.tries(*words)
    assert done.returncode != 0, done.stdout
    assert f"{rule}: " in done.stderr, done.stderr
    print(f"refused, {who.name}: {done.stderr.strip()}")
    who.typed.pop()


def cheats_before_the_founding(story: Story) -> None:
    ann, bob, cat, _ = story.founders
    run = "operator", "run", "cheat", *story.cards, "--keys", "keys"
    real = Card.from_text((ann.home / cat.card).read_text())

    def cheat(build: tuple[bytes, ...], *more: str) -> None:
        """Ann makes the charter with a card of her own under cat's name."""
        parts = {"certificate": real.certificate, "build": build, "zones": real.zones}
        card = Card.signed(KeyPair.generate(), real.name, real.url, **parts)
        (ann.home / "cheat.card").write_text(card.text())
        cards = [name.replace(cat.card, "cheat.card") for name in story.cards]
        ann.types("operator", "found", *cards, "--keys", "keys", *more, into="cheat")
        ann.typed.pop()
        for name in ("cheat", "cheat.card"):
            ann.sends(name, [bob])

    cheat(real.build)
    refused(bob, "CardSwapped", *run)
    other = (os.urandom(48), *real.build[1:])
    cheat(other, "--accept-build", other[0].hex())
    refused(bob, "BuildWrong", *(word.replace(cat.card, "cheat.card") for word in run))
    key = bob.home / "keys" / "Token" / "issue.zkey"
    raw = key.read_bytes()
    at = raw.rindex(b"\x01\x03cat") - 200  # into cat's proof that he knew his secret
    key.write_bytes(raw[: at - 128] + raw[at - 64 : at] + raw[at - 128 : at - 64] + raw[at:])
    refused(bob, "Transcript", "operator", "run", "charter", *story.cards, "--keys", "keys")
    pass_keys(ann, bob)


def false_invites(story: Story) -> None:
    user, real = story.user, Invite.from_text(story.invite)
    refused(user, "InviteInvalid", "join", story.invite[:-9], *user.login)
    refused(user, "CharterUnknown", "join", replace(real, charter=bytes(32)).text(), *user.login)
    # A dishonest founder serves a charter with another authority, for the same deploy.
    ann = story.founders[0]
    false = replace(Charter.from_text((ann.home / "charter").read_text()), authority=b"other")
    served = ann.home / "s" / "grail-pro" / "operator" / "files" / false.digest.hex()
    served.write_bytes(false.serialize())
    ann.owns(served)
    refused(user, "CharterDiffers", "join", Invite(false.digest, (ann.url,)).text(), *user.login)


def killed_and_started(who: Person) -> None:
    who.stops(signal.SIGKILL)
    who.starts()


def tell(story: Story) -> None:
    ann, bob, cat, dan = story.founders
    eve = story.newcomer
    story.exchange_cards()
    story.hold_the_ceremony()
    story.make_the_charter()
    cheats_before_the_founding(story)
    story.found()
    false_invites(story)
    story.join_and_trade()
    story.propose()
    story.agree([ann, bob, cat])  # dan never agrees, and learns of eve from the others
    assert ann.waits()["stage"] == "agreed"
    for who in (eve, bob):
        killed_and_started(who)
    story.replace_the_last()
    until(lambda: all(who.waits()["stage"] == "signing" for who in (ann, bob, cat)))
    cat.stops(signal.SIGKILL)  # ann, bob and eve are just a quorum
    story.peg_out()
    assert dan.process is None
    print(story.seconds, *dict.fromkeys(bob.typed), sep="\n")


def main() -> None:
    assert [name for _, name in socket.if_nameindex() if name.startswith(("eth", "en", "wl"))] == []
    ip("link", "add", "bridge0", "type", "bridge")
    ip("address", "add", f"{BRIDGE}/24", "dev", "bridge0")
    for device in ("lo", "bridge0"):
        ip("link", "set", device, "up")
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        root.chmod(0o711)
        mining = stack.enter_context(OwnBitcoind(root / "m", challenge=CHALLENGE, address=BRIDGE))
        miner = SignetMiner(mining.node)
        people, nodes = zip(*(person(stack, root, n, mining.peer) for n in range(6)), strict=True)
        stack.enter_context(stopped_at_the_end(people))
        chain = Chain([mining.node, *(each.node for each in nodes)], miner.mine, miner.pay)
        chain.grows()
        tell(Story(chain, people[:4], people[4], people[5]))


if __name__ == "__main__":
    main()
