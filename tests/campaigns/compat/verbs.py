"""The JSON and the exit codes of the `grail` command. `;` joins commands, with six blocks between."""

import json
import shlex
from contextlib import nullcontext
from unittest import mock

from drivers import shell
from scenarios import page_world

import grail
from compat import worlds
from compat.facts import facts_of

COMMANDS = """
address -w {who}
balance
balance -w {who}
pay {n} bob -w alice
pay {odd} bob -w alice
pay {n} bob -w alice --once key; pay {n} bob -w alice --once key
pay {n} bob -w alice; merge -w bob
issue {n} --name NEW -w {who}
transfer {token} {n} bob -w alice
transfer {token} {odd} bob -w alice
deposit 1000000 -w alice; peg-in -w alice; peg-out {n} -w alice
pool create A:{n} C:1000000 --name NEW -w alice
pool add POOL {n} {n} -w alice
pool remove POOL {n} -w alice
pool show {pool}
pool quote {pool} B {n}
pool quote {pool} {token} {odd}
pool prices {pool}
pool route A C {n}
swap {pool} B {n} -w alice
app deploy FILE:Fund money={token} goal={n} --name NEW -w alice
app show {app}
app use FUND pledge {n} -w alice
app use FUND pledge {odd} -w alice
app use FUND pledge amount={n} -w alice --preview
app use FUND withdraw 1 -w {who}
app use AMM sell B {n} -w alice
app together 'AMM sell B {n}' 'FUND pledge {n}' -w alice
app costs FILE:Amm
retry -w alice
give-up -w alice
lost
roster
"""


def inputs(random):
    return ({"commands": each} for each in worlds.variants(random, COMMANDS))


def answer(commands):
    facts = {}
    with (
        worlds.market("chain") as net,
        mock.patch.object(grail, "connect", return_value=nullcontext(net)),
    ):
        for at, command in enumerate(commands.split(";")):
            if at:
                net.mine(6)
            words = (each.replace("FILE", page_world.__file__) for each in shlex.split(command))
            done = shell.grail(*words, "--json")
            facts[f"code[{at}]"] = str(done.returncode)
            facts[f"json[{at}]"] = facts_of(json.loads(done.stdout or "null"))
    return facts
