"""Lists of holders in the layouts of real exports give the clean result, or name the cause."""

import io
import json

import pytest

import grail
from grail import U64, Map, Owner, Set
from grail.bitcoin.network import REGTEST
from grail.client.guards.name_clashes import AppWarning
from grail.errors import InvalidInput
from grail.storage.store import MemoryStore
from grail.wallet.payee import script_of


class Drop(grail.PooledApp):
    winners: Map[Owner, U64]
    claimed: U64 = 0

    @grail.action
    def claim(self, tx):
        self.claimed += self.winners[tx.sender]


CLAIMS = {"@a": {"index": 0, "amount": "0x04e2", "proof": ["0xab"]}}
CLAIMS["@b"] = {"index": 1, "amount": "0x64", "proof": ["0xcd"]}
ROWS = [{"address": "@a", "balance": 1250}, {"address": "@b", "balance": 100}]
PAIRS = [["@a", "1250"], ["@b", "100"]]
TREE = {
    "format": "standard-v1",
    "leafEncoding": ["address", "uint256"],
    "tree": ["0x01", "0x02", "0x03"],
    "values": [{"value": pair, "treeIndex": 2 - index} for index, pair in enumerate(PAIRS)],
}
ETHEREUM = "0xd8dA6BF26964aF9D7eEd9e03E53415D37aA96045"

CLEAN = {
    "explorer": 'HolderAddress,Balance,PendingBalanceUpdate|"@a","1250","No"|"@b","100","Yes"',
    "ranks and labels": "Rank,Address,Name Tag,Quantity,Percent|1,@a,Fund,1250,93%|2,@b,,100,7%",
    "index": "index,address,amount|0,@a,1250|1,@b,100",
    "query": "block_number,holder,balance,block_time|9,@a,1250,2025-03-14|9,@b,100,2025-03-14",
    "whole floats": "address,amount|@a,1250.0|@b,100.0",
    "a spreadsheet's names": "Column1,Column2|@a,1250|@b,100",
    "spaces": "@a 1250|@b   100 ",
    "spaces with a header": "address amount|@a 1250|@b 100",
    "equals": "@a=1250|@b = 100",
    "tabs": "@a\t1250|@b\t100",
    "semicolons below a title": "Holders||address;amount|@a;1250|@b;100|;",
    "claims of a Merkle drop": json.dumps({"merkleRoot": "0x01", "claims": CLAIMS}),
    "objects by address": json.dumps(CLAIMS),
    "an API's answer": json.dumps({"status": "1", "result": ROWS}),
    "a query's answer": json.dumps({"result": {"rows": ROWS, "metadata": {"row_count": 2}}}),
    "OpenZeppelin's tree": json.dumps(TREE),
    "entries beside a title": json.dumps({"title": "Round 2", "winners": dict(PAIRS)}),
    "a pair beside the entry": json.dumps([row | {"sponsor": ["@b", 7]} for row in ROWS]),
    "JSON Lines": "|".join(map(json.dumps, ROWS)),
    "columns": json.dumps({"address": ["@a", "@b"], "amount": [1250, 100]}),
}

REFUSED = {
    "thousands": ('address,balance|@a,"1,250"|@b,100', ["line 2", "1250"]),
    "decimals": ("address,balance|@a,12.5|@b,100", ["line 2", "12.5", "power of ten"]),
    "a rounded float": ("@a,9007199254740992.0", ["line 1"]),
    "cents": ("@a,12.00", ["12.00"]),
    "a point before thousands": ("@a,12.000", ["12000"]),
    "exponent": ("address,balance|@a,1.25E+3|@b,100", ["line 2", "1250"]),
    "a holder twice": ("@a 1250|@b 100|@a 5", ["line 3", "line 1"]),
    "mixed delimiters": ("@a 1250|@b=100", ["line"]),
    "two amounts": ("address,amount,balance|@a,1,2", ["'amount' or 'balance'"]),
    "transfers": ("from,to,amount|@a,@b,5", ["from", "to"]),
    "ranks only": ("rank,address|1,@a", ["rank"]),
    "an entry beside inner entries": (json.dumps({"@a": 5, "more": {"@b": 100}}), ["more"]),
    "Ethereum's address": (f"address,amount|@a,5|{ETHEREUM},100", ["line 3", "Ethereum"]),
    "Ethereum's address in a tree": (json.dumps(TREE).replace("@b", ETHEREUM), ["Ethereum"]),
    "pairs beside proofs": (json.dumps([{"inputs": p, "proof": []} for p in PAIRS]), ["entry 1"]),
    "two tables": (json.dumps({"old": ROWS, "new": ROWS}), ["old", "new"]),
}


def deployed(text, encoding="utf-8"):
    sim = grail.simulate()
    alice, bob = sim.wallet("alice"), sim.wallet("bob")
    text = text.replace("@a", alice.address).replace("@b", bob.address).replace("|", "\r\n")
    return dict(alice.deploy(Drop, winners=io.BytesIO(text.encode(encoding))).state.winners)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", CLEAN)
def test_an_export_gives_its_holders(name, encoding):
    assert deployed(CLEAN[name], encoding) == {"alice": 1250, "bob": 100}


@pytest.mark.parametrize("name", REFUSED)
def test_an_unclear_export_is_refused_with_its_cause(name):
    text, facts = REFUSED[name]
    with pytest.raises(InvalidInput) as refused:
        deployed(text)
    assert [fact for fact in facts if fact not in f"{refused.value} {refused.value.hint}"] == []


@pytest.mark.parametrize(
    "word", ["percent", "pct", "unlock_block", "time", "timestamp", "decimals"]
)
@pytest.mark.parametrize("text", ["name,role,{}|@a,ceo,60", ",name,{}|0,@a,60", "{},name|60,@a"])
def test_amounts_are_not_taken_from_a_column_that_names_other_numbers(text, word):
    with pytest.raises(InvalidInput, match=word) as rejected:
        deployed(text.format(word))
    assert rejected.value.error_code == "ambiguous_column"
    assert deployed(text.format("value")) == {"alice": 60}


def test_inner_entries_of_another_name_are_read_with_a_warning():
    with pytest.warns(AppWarning, match="holders"):
        entries = deployed(json.dumps({"count": 2, "holders": dict(PAIRS)}))
    assert entries == {"alice": 1250, "bob": 100}


def test_a_chain_names_an_ethereum_address_too():
    with pytest.raises(InvalidInput) as rejected:
        script_of(ETHEREUM, MemoryStore(), REGTEST)
    assert "Ethereum" in rejected.value.hint


class Club(grail.PooledApp):
    members: Set[Owner]
    prizes: Map[str, U64]

    @grail.action
    def prize(self, tx, name: str):
        tx.require(tx.sender in self.members, "no member")
        return self.prizes[name]


def test_a_set_leaves_out_repeats_and_says_so(capsys):
    alice = grail.simulate().wallet("alice")
    club = alice.deploy(Club, members=io.StringIO("Column1\nalice\nalice\nalice"), prizes={})
    assert [*club.state.members] == ["alice"]
    assert "2, first line 3" in "".join(capsys.readouterr())


def test_a_name_that_suggests_amounts_does_not_refuse_a_column_of_texts():
    alice = grail.simulate().wallet("alice")
    club = alice.deploy(Club, members=[], prizes=io.StringIO("prize,rank\ngold,1"))
    assert club.state.prizes == {"gold": 1}


class Raffle(grail.PooledApp):
    guests: Set[Owner] = Set()
    tickets: Set[U64] = Set()

    @grail.action
    def enter(self, tx, ticket: U64):
        self.guests.add(tx.sender)
        self.tickets.add(ticket)


@pytest.fixture(scope="module")
def read_set():
    sim = grail.simulate()
    sim.wallet("bob")
    app = sim.wallet("alice").deploy(Raffle)

    def read(field, text):
        with sim.undo():
            sim.set(app, **{field: io.StringIO(text)})
            return sorted(map(str, getattr(app.state, field)))

    return read


@pytest.mark.parametrize(
    "title", ["Round 2", "2025-04-11", "# Exported: 2025-04-11\n# Source: X", "Holders of May 2025"]
)
def test_a_title_with_a_number_above_a_sets_header_is_skipped(read_set, title):
    assert read_set("guests", f"{title}\nWallet Address\nalice\nbob") == ["alice", "bob"]
    assert read_set("tickets", f"{title}\nid\n11\n12") == ["11", "12"]


def test_a_title_of_two_cells_above_a_sets_header_is_skipped(read_set):
    assert read_set("tickets", "Exported,2025-04-11\nid\n11\n12") == ["11", "12"]


@pytest.mark.parametrize("first", ["user 7", "Round 2", "bob\naddress", f"{ETHEREUM}\naddress"])
def test_a_sets_first_line_that_may_be_a_member_is_not_skipped(read_set, first):
    with pytest.raises(InvalidInput, match=r"line [12]"):
        read_set("guests", f"{first}\nalice")
