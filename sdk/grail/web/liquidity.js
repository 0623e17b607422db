// The tab Liquidity: the pool's price and chart, linked amounts, and the wallet's positions.
// grail/page/liquidity_tab.py makes the tab, and cards.js shows its forms' cards.
//
// Each form has a hidden field `wish` with the JSON of what the user has chosen. The tab's state is
// in its element, which an update may replace:
//
// data-price-unit  the direction of all prices, such as "USD per BTC"
// data-lead        the amount that the other follows: "0", "1", or "max" for both
// data-enlarged    the id of the position that the amounts are added to
// data-removed     the id of the position in the form that removes; empty for shares
"use strict";

const INFINITY = "∞";

// The API's newest report on the pool, with the wallet's positions.
let liquidityReport = null;
let liquidityTimer = null;

// The range before the last flip, and after it. Flipping back restores the typed digits.
let lastFlip = null;

function liquidityTab() {
  return document.getElementById("liquidity");
}

function liquidityPart(id) {
  return liquidityTab()?.querySelector(`#${id}`);
}

function hidePart(id, isHidden) {
  liquidityPart(id).classList.toggle("unneeded", isHidden);
}

function amountFields() {
  return [...liquidityTab().querySelectorAll("#liquidity-add .amount input")];
}

function priceFields() {
  return [...liquidityTab().querySelectorAll("#new-range input")];
}

// Runs one call of `work` at a time. All requests during a call lead to one more call.
function coalesce(work) {
  let isRunning = false;
  let isStale = false;
  return async () => {
    isStale = true;
    if (isRunning) return;
    isRunning = true;
    try {
      while (isStale && liquidityTab()?.getClientRects().length) {
        isStale = false;
        await work(liquidityTab());
      }
    } finally {
      isRunning = false;
    }
  };
}

function withoutEmpty(fields) {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
}

function namePosition(id) {
  return id ? `position ${id}` : "your shares";
}

// ---- what the user has chosen

// The API's `prices`. It is undefined until both fields are filled in: a range has no default.
function readRange() {
  const { priceUnit, enlarged } = liquidityTab().dataset;
  const [low, high] = priceFields();
  if (!low?.value.trim() || !high.value.trim() || !priceUnit || enlarged) return undefined;
  const read = (field, isOpen) => (isOpen ? null : asTyped(field, { unit: priceUnit }));
  const prices = [read(low, /^(0+[.,]?|[.,]0)0*$/.test(low.value.trim())), read(high, high.value.trim() === INFINITY)];
  return prices.every((price) => price === null) ? "full" : prices;
}

// An empty pool has no price that would link the amounts, so it needs both.
function areAmountsLinked() {
  return liquidityReport?.price !== null;
}

function readAddedAmounts() {
  const { lead } = liquidityTab().dataset;
  if (lead === "max") return "max";
  const typed = amountFields().filter((field, side) => field.value.trim() && (!areAmountsLinked() || String(side) === lead));
  return Object.fromEntries(typed.map((field) => [unitOf(field).id, readAmount(field)]));
}

function describeMissingForDeposit({ amounts, prices, position }) {
  if (amounts !== "max" && Object.keys(amounts).length < (areAmountsLinked() ? 1 : 2)) return areAmountsLinked() ? "Enter an amount" : "Enter both amounts";
  return priceFields().length && !prices && !position ? "Enter both prices" : "";
}

// A form whose wish has changed loses its card.
function writeWishes() {
  const { priceUnit, enlarged, removed } = liquidityTab().dataset;
  const write = (form, wish, missing) => {
    const text = JSON.stringify(withoutEmpty({ ...wish, price_unit: priceUnit }));
    if (!form || (form.elements.wish.value === text && form.dataset.missing === missing)) return;
    form.elements.wish.value = text;
    form.dataset.missing = missing;
    reloadCard(form);
  };
  const deposit = { amounts: readAddedAmounts(), prices: readRange(), position: enlarged };
  write(liquidityPart("liquidity-add"), deposit, describeMissingForDeposit(deposit));
  const typedPart = liquidityPart("removed-percent").value;
  const percent = isMaxWord(typedPart) ? "100" : typedPart.replace("%", "").trim();
  write(liquidityPart("liquidity-remove"), { part: `${percent}%`, position: removed }, percent ? "" : "Enter a percentage");
}

// Call it after each change of a choice.
function changeChoice() {
  writeWishes();
  showUnits();
  clearTimeout(liquidityTimer);
  liquidityTimer = setTimeout(updateLiquidityChart, TYPING_PAUSE_MS);
}

// The amount that the user has not typed is that of the card, and empty without one.
function showFollowingAmounts(card) {
  amountFields().forEach((field, side) => {
    if (!areAmountsLinked() || String(side) === liquidityTab().dataset.lead) return;
    if (!isMaxWord(field.value) || liquidityTab().dataset.lead !== "max") field.value = card?.numbers[unitOf(field).name] ?? "";
  });
  showUnits();
}

// ---- the chart

const updateLiquidityChart = coalesce(async (tab) => {
  const box = liquidityPart("liquidity-chart");
  if (!box) return;
  const { path, priceUnit, enlarged } = tab.dataset;
  const prices = readRange();
  const fetchChart = (choice) => callOnce(`${path}/chart`, withoutEmpty({ ...choice, price_unit: priceUnit }));
  // The quote explains a wrong range, and the chart then marks none.
  const chart = await fetchChart({ prices, position: enlarged }).catch(() => fetchChart({}).catch(() => null));
  if (chart && tab.dataset.priceUnit === priceUnit) patchChildren(box, new DOMParser().parseFromString(chart.svg, "text/html").body);
});

// ---- the positions

function renderCollectForm({ id, has_fees: hasFees }) {
  const { path, priceUnit } = liquidityTab().dataset;
  const wish = { position: id, price_unit: priceUnit, ...JSON.parse(liquidityPart("liquidity-remove").elements.display.value) };
  return element(
    "form",
    { id: `collect-${id}`, "data-post": `${path}/collect`, "data-answer": "receipt", "data-card": "asked", "data-output": "position-result", "data-wallet": "chosen" },
    element("input", { type: "hidden", name: "wish", value: JSON.stringify(wish), "data-fields": "" }),
    element("button", { "aria-label": `Collect the fees of position ${id}`, ...(!hasFees && { disabled: "" }) }, "Collect"),
  );
}

function renderPosition(position, { can_add: canAdd, can_increase: canIncrease }) {
  const { id, prices, fees } = position;
  const state = prices && element("span", { class: `badge ${position.in_range ? "good" : "waiting"}` }, position.in_range ? "In range" : "Out of range");
  const renderButton = (text, verb, label) => element("button", { type: "button", [`data-${verb}`]: id ?? "", "aria-label": `${label} ${namePosition(id)}` }, text);
  const buttons = [(id ? canIncrease : canAdd) && renderButton("Add", "enlarge", "Add to"), fees && renderCollectForm(position), renderButton("Remove", "withdraw", "Remove from")];
  return element(
    "li",
    { id: `position-${id ?? "shares"}` },
    element("div", { class: "split" }, headline(id ? `Position ${id}` : "Shares"), state),
    facts(position.rows),
    element("div", { class: "buttons" }, ...buttons),
  );
}

function showLiquidityReport(tab, report, wallet) {
  liquidityReport = report;
  tab.dataset.priceUnit = report.price_unit;
  liquidityPart("liquidity-price").textContent = report.price_text;
  for (const label of tab.querySelectorAll(".price-unit")) label.textContent = report.price_unit;
  hidePart("removed-parts", !report.removes_parts);
  const isClosed = (id) => !report.positions.some((position) => (position.id ?? "") === id);
  if (isClosed(tab.dataset.removed)) hidePart("removing", true);
  if (tab.dataset.enlarged && isClosed(tab.dataset.enlarged)) chooseEnlarged("");
  writeWishes();
  const rows = report.positions.map((position) => renderPosition(position, report));
  return rows.length ? element("ol", {}, ...rows) : element("p", { class: "empty" }, wallet ? "No positions yet." : "No wallet is chosen yet.");
}

const updatePositions = coalesce(async (tab) => {
  const { path, priceUnit, inBtcText } = tab.dataset;
  const wallet = chosenWallet();
  const report = await callOnce(`${path}?${new URLSearchParams(withoutEmpty({ wallet, price_unit: priceUnit, in_btc: inBtcText }))}`).catch((error) => error);
  if (!tab.isConnected || chosenWallet() !== wallet || tab.dataset.priceUnit !== priceUnit) return;
  const list = report.error ? element("div", { class: "padded" }, ...renderQuoteError(report)) : showLiquidityReport(tab, report, wallet);
  keepingFocus(() => patchChildren(liquidityPart("liquidity-positions"), element("div", {}, list)));
  withdrawOrphanedCards();
});

async function updateLiquidityTab() {
  await updatePositions(); // first, since it fixes the direction of the prices
  updateLiquidityChart();
}

// ---- the controls

function chooseEnlarged(id) {
  liquidityTab().dataset.enlarged = id;
  if (priceFields().length) {
    liquidityPart("enlarged-position").textContent = `Add to position ${id}`;
    hidePart("enlarging", !id);
    hidePart("new-range", Boolean(id));
  }
  changeChoice();
}

function chooseRemovedPart(percent) {
  liquidityPart("removed-percent").value = percent;
  changeChoice();
}

function openRemoval(id) {
  const form = liquidityPart("liquidity-remove");
  form.scrollIntoView({ block: "center" });
  if (form.ariaBusy) return; // it shows the removal that is being sent
  liquidityTab().dataset.removed = id;
  liquidityPart("removed-position").textContent = `Remove from ${namePosition(id)}`;
  hidePart("removing", false);
  show(outputOf(form), "", []);
  chooseRemovedPart("100");
  reloadCard(form);
  form.querySelector(".main").focus();
  form.scrollIntoView({ block: "center" });
}

// A typed number must not keep its digits and change its meaning.
async function flipPrices() {
  const tab = liquidityTab();
  const unit = tab.dataset.priceUnit;
  if (unit !== liquidityReport?.price_unit) return;
  const readTexts = () => JSON.stringify(priceFields().map((field) => field.value));
  const texts = readTexts();
  let flipped = texts;
  if (lastFlip?.after === texts) flipped = lastFlip.before;
  else if (priceFields().some((field) => field.value.trim())) {
    const typed = priceFields().map((field) => asTyped(field, { is_price: true }));
    const answer = await callOnce("invert-prices", { prices: typed }).catch((error) => error);
    if (readTexts() !== texts || tab.dataset.priceUnit !== unit) return; // the user has typed on
    if (answer.error) return showResult(outputOf(liquidityPart("liquidity-add")), "failed", problem(answer));
    flipped = JSON.stringify(answer.prices.reverse());
  }
  lastFlip = { before: texts, after: flipped };
  priceFields().forEach((field, end) => (field.value = JSON.parse(flipped)[end]));
  tab.dataset.priceUnit = liquidityReport.flipped_unit;
  for (const label of tab.querySelectorAll(".price-unit")) label.textContent = tab.dataset.priceUnit;
  writeWishes();
  updateLiquidityTab();
}

function chooseFullRange() {
  priceFields().forEach((field, end) => (field.value = end ? INFINITY : "0"));
  changeChoice();
}

const LIQUIDITY_BUTTONS = {
  "flip-prices": flipPrices,
  "full-range": chooseFullRange,
  "stop-enlarging": () => chooseEnlarged(""),
  "stop-removing": () => hidePart("removing", true),
};

document.addEventListener("click", ({ target }) => {
  if (!target.matches("#liquidity button")) return;
  const { enlarge, withdraw: removed, preset } = target.dataset;
  if (enlarge !== undefined) {
    chooseEnlarged(enlarge);
    amountFields()[0].focus();
  } else if (removed !== undefined) openRemoval(removed);
  else if (preset) chooseRemovedPart(preset);
  else LIQUIDITY_BUTTONS[target.id]?.();
});

document.addEventListener("input", ({ target }) => {
  if (!target.closest("#liquidity")) return;
  const side = amountFields().indexOf(target);
  if (side >= 0) liquidityTab().dataset.lead = isMaxWord(target.value) ? "max" : side;
  changeChoice();
}, true); // it captures, so that the lead is known before the old card clears the other amount

document.addEventListener("card", ({ target, detail }) => target.id === "liquidity-add" && showFollowingAmounts(detail));
document.addEventListener("paid", ({ detail }) => detail.form.id === "liquidity-remove" && hidePart("removing", true));

// A form is reset when its call has paid. The event comes before its fields are emptied.
document.addEventListener("reset", ({ target }) => {
  if (target.id === "liquidity-add") {
    liquidityTab().dataset.lead = "";
    chooseEnlarged("");
  }
  if (target.closest("#liquidity")) queueMicrotask(writeWishes);
});

document.addEventListener("change", ({ target }) => {
  if (target.id === "wallet" && liquidityTab()) {
    chooseEnlarged("");
    hidePart("removing", true);
    liquidityPart("liquidity-positions").replaceChildren();
  }
  if (target.matches("#wallet, #tab-liquidity input")) updateLiquidityTab();
});
document.addEventListener("updated", updateLiquidityTab);
