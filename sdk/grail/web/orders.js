// The Limit form, and a swap that is sent as an order. forms.js sends both.
// grail/page/order_cards.py makes the Limit form.
"use strict";

const AS_ORDER = { error: "NotSigned", message: "You chose an order instead of the swap." };
const ORDER_ADVICE = "Other trades cannot invalidate an order. It has the same minimum, and a keeper fills it in a later block, for a tip.";

const limitPreview = { requests: 0, timer: null, units: null };

// ---- the Limit form

function limitForm() {
  return document.querySelector("form#limit");
}

function previewOrder(form) {
  const wish = Object.fromEntries(controlsOf(form).map((field) => [field.name, readControl(field)]));
  if (isMaxWord(wish.amount) && chosenWallet()) wish.wallet = chosenWallet();
  return call(form.dataset.post.replace(/place$/, "preview"), { ...wish, require_units: true });
}

// The user confirms these before the order is sent. The form's own preview may still be on its way.
async function fetchOrderWarnings(form) {
  return form === limitForm() ? warnings(await previewOrder(form)) : [];
}

function describeOutlook(form, { amount_in, amount_out, min_out }, unit) {
  const { amount } = form.elements;
  const size = isMaxWord(amount.value) ? `You sell ${formatAmount(amount_in, unitOf(amount))}. ` : "";
  const outlook = BigInt(amount_out) < BigInt(min_out) ? "waits for a better price" : "can be filled at the current price";
  return `${size}After its fee, the exchange pays ${formatAmount(amount_out, unit)} now, so this order ${outlook}.`;
}

// A repeat may already have paid from the balance.
function findOrderShortfall(form) {
  if (limitPreview.units === null || attempts.get(form)?.wasSent) return "";
  return describeShortfall(limitPreview.units, unitOf(form.elements.amount));
}

function showOrderButton() {
  const form = limitForm();
  if (!form) return;
  const shortfall = findOrderShortfall(form);
  Object.assign(form.querySelector(":scope > .main"), { textContent: shortfall || "Place order", ariaDisabled: String(Boolean(shortfall)) });
}

// `units` is the amount that the previewed order sells.
function showOrderPreview(form, minimum = "", notices = [], units = null) {
  limitPreview.units = units;
  showOrderButton();
  const output = form.querySelector("#limit-minimum");
  output.textContent = minimum;
  fitDigits(output);
  show(form.querySelector("#limit-notices"), "", notices);
}

async function updateOrderPreview() {
  const form = limitForm();
  if (!form) return;
  const request = ++limitPreview.requests;
  if (!form.elements.amount.value.trim() || !form.elements.price.value.trim()) return showOrderPreview(form);
  const result = await previewOrder(form).catch((error) => error);
  if (request !== limitPreview.requests) return;
  if (result.error) return showOrderPreview(form, "", renderQuoteError(result));
  const unit = unitOf(form.querySelector("#limit-minimum"));
  showOrderPreview(form, formatUnits(result.min_out, unit.decimals), [element("p", { class: "soft" }, describeOutlook(form, result, unit))], result.amount_in);
}

document.addEventListener("input", ({ target }) => {
  const form = limitForm();
  if (target.id === "wallet") updateOrderPreview(); // "max" stands for another amount
  if (!form || target.form !== form) return;
  // An untouched field follows the market. After this assignment, no update changes the limit.
  const { price } = form.elements;
  if (target !== price) price.value = price.value;
  limitPreview.requests++;
  showOrderPreview(form);
  clearTimeout(limitPreview.timer);
  limitPreview.timer = setTimeout(updateOrderPreview, TYPING_PAUSE_MS);
});

document.addEventListener("click", ({ target }) => {
  const button = target.closest("#limit .flip, #market-price");
  if (!button || button.form.ariaBusy) return;
  const { give, "limit-get": get, amount, price } = button.form.elements;
  if (button.matches(".flip")) {
    [give.value, get.value] = [get.value, give.value];
    amount.value = "";
  }
  price.value = price.defaultValue; // after a flip too: a good price to sell at is a bad one to buy at
  price.dispatchEvent(new Event("input", { bubbles: true }));
});

document.addEventListener(
  "submit",
  (event) => {
    if (event.target !== limitForm() || !findOrderShortfall(event.target)) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);

document.addEventListener("balances", showOrderButton);
document.addEventListener("updated", showOrderButton);
document.addEventListener("updated", updateOrderPreview);

// ---- a swap as an order

// For the prompt of a swap's signature. `choose` closes it.
function renderOrderChoice(view, choose) {
  if (!attempts.get(swapForm())?.offer?.quote.order_blocks) return null;
  return element("div", { class: "stack" }, element("p", { class: "soft" }, ORDER_ADVICE), view.renderButton("Send as an order", choose, {}));
}

// A form that places a failed swap's amount and minimum, if other calls or blocks were the cause.
function renderSwapOrderForm({ quote, wallet, give, get }, error) {
  const wasTooSlow = error === OVERTAKEN || ["LimitMissed", "Expired", "ChainFull"].includes(error.error) || [...OVERTAKEN_RULES, ...EXPIRED_RULES].includes(error.rule);
  if (!quote.order_blocks || error.paid || !(wasTooSlow || error === AS_ORDER)) return null;
  const order = { wallet, give: give.id, amount: quote.amount_in, min_out: `${quote.min_out} units`, blocks: quote.order_blocks, in_btc: [give, get].some(isInBtc) };
  const advice = error.error === "LimitMissed" ? `An order waits up to ${order.blocks} blocks for the same minimum, and costs a tip.` : ORDER_ADVICE;
  return element(
    "form",
    { id: "swap-order", "data-post": `apps/${quote.pool_ids[0]}/orders/place`, "data-answer": "receipt" },
    element("input", { type: "hidden", name: "order", value: JSON.stringify(order), "data-fields": "" }),
    element("p", { class: "soft" }, advice),
    element("button", { class: "main" }, "Send as an order"),
    element("output", { "data-own": "" }),
  );
}

// A form is reset when its call has paid.
document.addEventListener("reset", ({ target }) => {
  if (!target.matches("#limit, #swap-order")) return;
  document.querySelector("#tab-orders input")?.click();
  if (target === limitForm()) return showOrderPreview(target);
  // Neither the order nor its swap must be sent a second time by one more click.
  keepingFocus(() => showLastSwap("Sent as an order.", [outputOf(target)]));
  empty(swapForm());
  discardQuote();
});
