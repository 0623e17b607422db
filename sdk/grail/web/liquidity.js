// The tab Liquidity: the pool's price and chart, linked amounts, and the wallet's positions.
// grail/page/liquidity_tab.py makes the tab, and forms.js previews and sends its forms.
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

function liquidityTab() {
  return document.getElementById("liquidity");
}

function liquidityPart(id) {
  return liquidityTab()?.querySelector(`#${id}`);
}

function hidePart(id, isHidden) {
  liquidityPart(id).classList.toggle("unneeded", isHidden);
}

function poolUnits() {
  return JSON.parse(liquidityTab().dataset.tokensShown);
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
      while (isStale && liquidityTab()?.checkVisibility()) {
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

// ---- texts

function formatPrice(price) {
  if (price >= 1_000) return price.toLocaleString("en-US", { minimumFractionDigits: 2, maximumFractionDigits: 2 });
  return price.toLocaleString("en-US", { maximumSignificantDigits: 6 });
}

function formatRange([low, high], unit) {
  if (low === null && high === null) return "Full range";
  return `${low === null ? 0 : formatPrice(low)} to ${high === null ? INFINITY : formatPrice(high)} ${unit}`;
}

function renderPair(amounts) {
  return element("span", {}, ...poolUnits().map((unit) => element("div", {}, formatAmount(amounts[unit.name], unit))));
}

function namePosition(id) {
  return id ? `position ${id}` : "your shares";
}

// ---- what the user has chosen

// The API's `prices`. It is undefined until both fields are filled in: a range has no default.
function readRange() {
  const { priceUnit, enlarged } = liquidityTab().dataset;
  const [low, high] = priceFields().map((field) => field.value.trim());
  if (!low || !high || !priceUnit || enlarged) return undefined;
  const prices = [low === "0" ? null : low, high === INFINITY ? null : high];
  if (prices.every((price) => price === null)) return "full";
  return prices.map((price) => price && (hasTypedUnit(price) ? price : `${price} ${priceUnit}`));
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

function writeWishes() {
  const { priceUnit, enlarged, removed } = liquidityTab().dataset;
  const write = (id, wish) => {
    const field = liquidityPart(id)?.elements.wish;
    if (field) field.value = JSON.stringify(withoutEmpty({ ...wish, price_unit: priceUnit }));
  };
  write("liquidity-add", { amounts: readAddedAmounts(), prices: readRange(), position: enlarged });
  write("liquidity-remove", { part: `${liquidityPart("removed-percent").value.replace("%", "").trim()}%`, position: removed });
}

// Call it after each change of a choice that fires no event "input".
function changeChoice(form) {
  if (form) withdrawOffer(form);
  writeWishes();
  showUnits();
  clearTimeout(liquidityTimer);
  liquidityTimer = setTimeout(() => [updateDepositQuote, updateLiquidityChart].forEach((update) => update()), TYPING_PAUSE_MS);
}

// ---- the live quote

function describeShortfalls(quote) {
  return poolUnits().map((unit) => {
    const balance = balanceOf(unit.id);
    const isShort = balance !== null && balance < -BigInt(quote.gets[unit.name]);
    return isShort && element("p", { class: "bad" }, `${chosenWallet()} has only ${formatAmount(balance, unit)}.`);
  });
}

function showDepositQuote(tab, quote) {
  amountFields().forEach((field, side) => {
    if (!areAmountsLinked() || String(side) === tab.dataset.lead) return;
    const unit = unitOf(field);
    if (quote) field.value = formatUnits(-BigInt(quote.gets[unit.name]), unit.decimals);
    else if (!isMaxWord(field.value)) field.value = "";
  });
  showUnits();
}

const updateDepositQuote = coalesce(async (tab) => {
  const form = liquidityPart("liquidity-add");
  // While a preview is shown or sent, the fields keep its numbers.
  if (!form || form.ariaBusy || form.querySelector("[data-confirm]")) return;
  const { wish, display } = form.elements;
  const [text, wallet] = [wish.value, chosenWallet()];
  const { amounts = {}, prices, position } = JSON.parse(text);
  const hasAmounts = Object.keys(amounts).length >= (areAmountsLinked() ? 1 : 2);
  const lacksRange = priceFields().length > 0 && !prices && !position;
  let quote = null;
  let notices = [hasAmounts && lacksRange && element("p", { class: "soft" }, "Enter both prices, or press Full range.")];
  if (hasAmounts && !lacksRange) {
    const body = withoutEmpty({ ...JSON.parse(text), ...JSON.parse(display.value), wallet, require_units: true });
    try {
      quote = await callOnce(form.dataset.preview, body);
      notices = [...describeShortfalls(quote), ...warnings(quote)];
    } catch (error) {
      notices = renderQuoteError(error);
    }
  }
  if (!tab.isConnected || wish.value !== text || chosenWallet() !== wallet) return;
  showDepositQuote(tab, quote);
  show(liquidityPart("liquidity-notices"), "", notices);
});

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

function renderCollectForm({ id, fees }) {
  const { path } = liquidityTab().dataset;
  const wish = { position: id, ...JSON.parse(liquidityPart("liquidity-remove").elements.display.value) };
  const hasFees = Object.values(fees).some((units) => BigInt(units) > 0);
  return element(
    "form",
    { id: `collect-${id}`, "data-post": `${path}/collect`, "data-answer": "receipt", "data-output": "collect-result", "data-wallet": "chosen" },
    element("input", { type: "hidden", name: "wish", value: JSON.stringify(wish), "data-fields": "" }),
    element("button", { "aria-label": `Collect the fees of position ${id}`, ...(!hasFees && { disabled: "" }) }, "Collect"),
  );
}

function renderPosition(position, { price_unit: unit, can_add: canAdd, can_increase: canIncrease }) {
  const { id, prices, amounts, fees, share } = position;
  const state = prices && element("span", { class: `badge ${position.in_range ? "good" : "waiting"}` }, position.in_range ? "In range" : "Out of range");
  const renderButton = (text, verb, label) => element("button", { type: "button", [`data-${verb}`]: id ?? "", "aria-label": `${label} ${namePosition(id)}` }, text);
  const rows = [
    ["Range", prices && formatRange(prices, unit)],
    ["Share of the pool", share !== null && `${(100 * share).toLocaleString("en-US", { maximumSignificantDigits: 4 })} %`],
    [fees ? "Amounts" : "Amounts, with fees", amounts ? renderPair(amounts) : position.problem],
    ["Unpaid fees", fees && renderPair(fees)],
  ];
  const buttons = [(id ? canIncrease : canAdd) && renderButton("Add", "enlarge", "Add to"), fees && renderCollectForm(position), renderButton("Remove", "withdraw", "Remove from")];
  return element(
    "li",
    { id: `position-${id ?? "shares"}` },
    element("div", { class: "split" }, headline(id ? `Position ${id}` : "Shares"), state),
    facts(rows),
    element("div", { class: "buttons" }, ...buttons),
  );
}

function showLiquidityReport(tab, report, wallet) {
  liquidityReport = report;
  tab.dataset.priceUnit = report.price_unit;
  liquidityPart("liquidity-price").textContent = report.price === null ? "None yet: your two amounts set it" : `${formatPrice(report.price)} ${report.price_unit}`;
  for (const label of tab.querySelectorAll(".price-unit")) label.textContent = report.price_unit;
  hidePart("removed-parts", !report.removes_parts);
  writeWishes();
  const rows = report.positions.map((position) => renderPosition(position, report));
  return rows.length ? element("ol", {}, ...rows) : element("p", { class: "empty" }, wallet ? "No positions yet." : "No wallet is chosen yet.");
}

const updatePositions = coalesce(async (tab) => {
  const { path, priceUnit } = tab.dataset;
  const wallet = chosenWallet();
  const report = await callOnce(`${path}?${new URLSearchParams(withoutEmpty({ wallet, price_unit: priceUnit }))}`).catch((error) => error);
  if (!tab.isConnected || chosenWallet() !== wallet || tab.dataset.priceUnit !== priceUnit) return;
  const list = report.error ? element("div", { class: "padded" }, ...renderQuoteError(report)) : showLiquidityReport(tab, report, wallet);
  keepingFocus(() => patchChildren(liquidityPart("liquidity-positions"), element("div", {}, list)));
});

async function updateLiquidityTab() {
  await updatePositions(); // first, since it fixes the direction of the prices
  updateLiquidityChart();
  updateDepositQuote();
}

// ---- the controls

function chooseEnlarged(id) {
  liquidityTab().dataset.enlarged = id;
  if (priceFields().length) {
    liquidityPart("enlarged-position").textContent = `Add to position ${id}`;
    hidePart("enlarging", !id);
    hidePart("new-range", Boolean(id));
  }
  changeChoice(liquidityPart("liquidity-add"));
}

function previewRemoval(percent) {
  const form = liquidityPart("liquidity-remove");
  if (form.ariaBusy) return;
  liquidityPart("removed-percent").value = percent;
  changeChoice(form);
  form.requestSubmit();
}

function openRemoval(id) {
  const form = liquidityPart("liquidity-remove");
  if (form.ariaBusy) return;
  liquidityTab().dataset.removed = id;
  liquidityPart("removed-position").textContent = `Remove from ${namePosition(id)}`;
  hidePart("removing", false);
  show(outputOf(form), "", []);
  previewRemoval("100");
  form.querySelector(".main").focus();
  form.scrollIntoView({ block: "center" });
}

// A typed number must not keep its digits and change its meaning.
function invertPrice(text) {
  if (text === "0" || text === INFINITY) return text === "0" ? INFINITY : "0";
  return /^\d+(\.\d+)?$/.test(text) && Number(text) ? (1 / text).toLocaleString("en-US", { maximumSignificantDigits: 7, useGrouping: false }) : "";
}

function flipPrices() {
  const tab = liquidityTab();
  if (!liquidityReport || tab.dataset.priceUnit !== liquidityReport.price_unit) return;
  tab.dataset.priceUnit = liquidityReport.flipped_unit;
  const inverted = priceFields().map((field) => invertPrice(field.value.trim())).reverse();
  priceFields().forEach((field, end) => (field.value = inverted[end]));
  for (const label of tab.querySelectorAll(".price-unit")) label.textContent = tab.dataset.priceUnit;
  withdraw(tab);
  writeWishes();
  updateLiquidityTab();
}

function chooseFullRange() {
  priceFields().forEach((field, end) => (field.value = end ? INFINITY : "0"));
  changeChoice(liquidityPart("liquidity-add"));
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
  else if (preset) previewRemoval(preset);
  else LIQUIDITY_BUTTONS[target.id]?.();
});

document.addEventListener("input", ({ target }) => {
  if (!target.closest("#liquidity")) return;
  const side = amountFields().indexOf(target);
  if (side >= 0) {
    liquidityTab().dataset.lead = isMaxWord(target.value) ? "max" : side;
    showDepositQuote(liquidityTab(), null); // the other amount belongs to the old one
  }
  changeChoice(target.form);
});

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
