"""Forms have a control for each field of a nested type, and the API describes these types."""

import re

import pytest
from browsers import tabs
from browsers.tabs import expect
from sample_apps.job_board import Board, Job, Phase, Skill, Terms
from scenarios.page_world import Served

import grail


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("alice").deploy(Board(), name="BOARD")
        yield net


@pytest.fixture
def served(network):
    with network.undo(), Served(network) as server:
        yield server


def fetch_schemas(served, name):
    app = served.get("apps/BOARD")
    [method] = [method for method in app["actions"] + app["questions"] if method["name"] == name]
    return [parameter.get("schema") for parameter in method["parameters"]]


def test_the_api_describes_each_field(served):
    job, fallback = fetch_schemas(served, "post")
    title, terms, phase, skills, bonus = job["children"]
    assert (title["name"], title["kind"]) == ("title", "text")
    assert [field["kind"] for field in terms["children"]] == ["number", "boolean"]
    assert (phase["kind"], phase["choices"]) == ("enum", ["DRAFT", "OPEN"])
    assert (skills["kind"], skills["choices"]) == ("flags", ["DRAW", "WRITE", "CODE"])
    assert [node["optional"] for node in (job, bonus, fallback)] == [False, True, True]
    [shares] = fetch_schemas(served, "split")
    assert (shares["min_items"], shares["max_items"]) == (1, 3)
    assert shares["children"][0]["type"] == "Share"


def test_the_defaults_of_a_schema_are_valid_arguments(served):
    share, *others = fetch_schemas(served, "echo")
    arguments = {schema["name"]: schema["default"] for schema in others}
    arguments["share"] = {field["name"]: field["default"] for field in share["children"]}
    result = served.post("apps/BOARD/ask/echo", arguments=arguments)
    assert result["answer"] == ["7", True, True, "DRAW|CODE"]


def test_an_owner_without_a_default_cannot_be_empty(served):
    shares = [{"to": "", "points": "1"}]
    served.post("apps/BOARD/preview/split", 400, wallet="alice", arguments={"shares": shares})


def test_a_record_is_still_accepted_as_a_string(served):
    assert served.post("apps/BOARD/ask/echo", arguments={"share": "alice:9"})["answer"][0] == "9"


def test_a_form_has_a_control_for_each_field(served):
    html = served.http.get(served.url + "apps/BOARD").text
    names = re.findall(r'<(?:input|select)[^>]* name="arguments\.job\.([\w.]+)"', html)
    flags = ["skills.DRAW", "skills.WRITE", "skills.CODE"]
    assert names == ["title", "terms.pay", "terms.urgent", "phase", *flags, "bonus"]


def open_form(tab, served, name):
    tab.goto(served.url + "apps/BOARD")
    return tabs.open_form(tab, f"{name}")


def send_form(form):
    form.get_by_role("button", name="Preview").click()
    form.get_by_role("button", name="Send as alice").click()
    expect(form.locator("output")).to_contain_text("Done")


@pytest.mark.ext
def test_a_nested_form_sends_what_was_entered(served, tab):
    board = served.net.app("BOARD", Board)
    form = open_form(tab, served, "use-post")
    form.get_by_label("title").fill("https://a.example, blue")
    form.get_by_label("pay").first.fill("20,000")
    form.get_by_label("urgent").first.check()
    form.get_by_label("phase").select_option("OPEN")
    form.get_by_role("checkbox", name="DRAW").check()
    form.get_by_role("checkbox", name="CODE").check()
    send_form(form)
    skills = Skill.DRAW | Skill.CODE
    job = Job("https://a.example, blue", Terms(20_000, True), Phase.OPEN, skills, None)
    assert (board.state.job, board.state.fallback) == (job, None)

    form.get_by_label("pay").first.fill("1")
    form.get_by_label("bonus").fill("1,500")
    form.get_by_role("checkbox", name="DRAW").uncheck()
    form.get_by_role("checkbox", name="CODE").uncheck()
    form.get_by_role("checkbox", name="fallback").check()
    form.get_by_label("pay").last.fill("0")
    send_form(form)
    assert (board.state.job.bonus, board.state.job.skills) == (1_500, Skill(0))
    assert board.state.fallback == Terms(0, False)


@pytest.mark.ext
def test_a_list_keeps_its_rows_through_an_update_and_within_its_lengths(served, tab):
    form = open_form(tab, served, "use-split")
    add = form.get_by_role("button", name="Add an item")
    remove = form.get_by_role("button", name="Remove")
    expect(remove).to_be_disabled()
    add.click()
    add.click()
    expect(add).to_be_disabled()
    for index, points in enumerate(["1,000", "20", "3"]):
        form.locator("[name$='.to']").nth(index).fill("alice")
        form.get_by_label("points").nth(index).fill(points)
    served.net.wallet("alice").use(served.net.app("BOARD", Board).rate(1, 4))
    expect(tab.locator("#panel-activity")).to_contain_text("Rated")

    form.get_by_role("button", name="Preview").click()
    expect(form.locator("output")).to_contain_text("1,023")
    remove.nth(1).click()
    expect(form.locator("output")).to_be_empty()
    send_form(form)
    assert served.get("apps/BOARD/state")["fields"]["total"] == "1003"
    expect(remove).to_have_count(1)


@pytest.mark.ext
def test_a_form_starts_with_the_defaults_and_offers_none(served, tab):
    form = open_form(tab, served, "ask-echo")
    form.get_by_role("button", name="Call").click()
    expect(form.locator("output")).to_contain_text("7; yes; yes; DRAW|CODE")
    form.get_by_label("phase").select_option(label="None")
    form.get_by_label("agreed").select_option("no")
    form.get_by_role("button", name="Call").click()
    expect(form.locator("output")).to_contain_text("7; no; no; DRAW|CODE")
