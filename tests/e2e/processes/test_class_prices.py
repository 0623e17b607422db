"""A student borrows at the teacher's standing price, through `grail devnet share`."""

import threading

import httpx
import pytest
from drivers import shell
from drivers.shared_devnet import shared
from sample_apps.pawnshop import open_pawnshop

import grail
from grail.client.chain import display_reading
from grail.client.prices.records import make_file_name
from grail.connection import teacher_prices
from grail.errors import DecodeError, InvalidInput, Unavailable, Unsatisfied
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet


@pytest.fixture(scope="module")
def devnet():
    """Other tests must not find this teacher's wallets and tokens on the shared devnet."""
    with Devnet(operators=1, quorum=1, progress=str) as running:
        yield running


@pytest.fixture(scope="module")
def teacher(devnet):
    with grail.connect(devnet.file, funds=10**7) as net:
        open_pawnshop(net)
        net.mine()
        yield net


@pytest.fixture(scope="module")
def student(devnet, teacher, tmp_path_factory):
    with reserve_free_ports(1) as [port]:
        pass
    with shared(devnet, "127.0.0.1", port) as line:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("student")))
            net = grail.join(line, name="pia")
        with net:
            teacher.wallet("alice").transfer("GOLD", 10, net.wallet("olga").address)
            teacher.mine()
            yield net


@pytest.fixture
def set_price(teacher):
    def set_dollars(dollars):
        teacher.wallet("olga").set_price(teacher.app("SHOP"), f"{dollars} USD per GOLD")

    set_dollars(20)
    return set_dollars


@pytest.fixture
def shop(student, set_price):  # noqa: ARG001 -- it resets the price
    return student.app("SHOP@teacher")


def test_a_student_without_the_class_borrows_at_the_present_price(student, shop, set_price):
    wallet = student.wallet("olga")
    preview = shop.preview(wallet, shop.borrow("15 USD@teacher", 1))
    set_price(10)
    with pytest.raises(Unsatisfied, match="too little gold"):
        wallet.use(preview)
    student.mine(2)
    wallet.use(shop.borrow("5 USD@teacher", 1))
    student.mine()
    assert shop.state.last == 1_000


def test_a_students_card_has_the_present_price_or_says_that_it_may_be_old(
    shop, set_price, monkeypatch
):
    monkeypatch.setattr(display_reading, "TIMEOUT", 30)  # a busy machine must not time out
    set_price(1234)
    assert "1,234" in shop._repr_html_()
    release = threading.Event()
    monkeypatch.setattr(teacher_prices, "_request_apps", lambda _: release.wait(30))
    monkeypatch.setattr(display_reading, "TIMEOUT", 0.2)
    assert "prices may be old" in shop._repr_html_()
    release.set()


def test_a_student_chooses_neither_a_price_nor_its_height(teacher, student, shop):
    with pytest.raises(InvalidInput, match="not the oracle"):
        student.wallet("olga").set_price(shop, "99 USD@teacher per GOLD@teacher")
    file = student.session.file
    url = file.node_url.removesuffix("/node") + "/apps"
    assert httpx.post(url, json={}, trust_env=False).status_code == 401
    headers = {"Authorization": f"Bearer {file.token}"}
    body = {"height": 10**6, "value": 1, "names_token": True}
    answer = httpx.post(url, json=body, headers=headers, trust_env=False).json()
    [price] = answer["prices"][bytes(shop.contract).hex()]
    assert (price["parts"]["value"], price["parts"]["at"]) == (2_000 * 10**8, teacher.height)


def test_a_block_during_a_refresh_gives_no_price_of_the_future(teacher, shop, monkeypatch):
    request_apps = teacher_prices._request_apps

    def mine_and_request(file):
        teacher.mine()
        monkeypatch.setattr(teacher_prices, "_request_apps", request_apps)
        return request_apps(file)

    monkeypatch.setattr(teacher_prices, "_request_apps", mine_and_request)
    assert shop.value(1) == 2_000


@pytest.mark.parametrize(
    ("cause", "error"), [(Unavailable, Unavailable), (DecodeError, InvalidInput)]
)
def test_a_silent_or_older_teacher_leaves_no_old_price(shop, monkeypatch, cause, error):
    def fail(_):
        raise cause("no answer")

    assert shop.value(1) == 2_000
    monkeypatch.setattr(teacher_prices, "_request_apps", fail)
    with pytest.raises(error):
        shop.value(1)


@pytest.mark.nightly
def test_a_damaged_file_gives_students_no_price_until_an_undo(teacher, shop):
    with teacher.undo():
        teacher.session.store.write(make_file_name(shop.contract), b"{")
        with pytest.raises(Unavailable, match="prices are unknown"):
            shop.value(1)
    assert shop.value(1) == 2_000


def test_a_students_fork_needs_its_own_oracle(student, shop):
    fork = grail.simulate(fork=student)
    twin = fork.app("SHOP@teacher")
    with pytest.raises(InvalidInput, match="key of @teacher"):
        twin.value(1)
    fork.set(twin, oracle=fork.wallet("mine"))
    fork.wallet("mine").set_price(twin, "1 USD@teacher per GOLD@teacher")
    assert (twin.value(1), shop.value(1)) == (100, 2_000)


def test_commands_deploy_set_and_use_a_price(devnet, teacher, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(devnet.file.folder.parents[2]))

    def run(*words):
        return shell.grail("app", *words, "--network", devnet.name)

    fields = "gold=GOLD", "usd=USD", "oracle=olga"
    done = run("deploy", "sample_apps.pawnshop:Pawnshop", *fields, "--name=CLI", "-w", "alice")
    assert done.returncode == 0, done.stderr
    teacher.mine()
    assert "not the oracle" in run("set-price", "CLI", "9 USD per GOLD", "-w", "alice").stderr
    assert run("set-price", "CLI", "7 USD per GOLD", "-w", "olga").returncode == 0
    done = run("use", "CLI", "borrow", "1 USD", "1 GOLD", "-w", "alice")
    assert done.returncode == 0, done.stderr
    assert teacher.app("CLI").state.last == 700
