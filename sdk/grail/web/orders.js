// The Limit form, and a swap that is sent as an order. forms.js sends both.
// grail/page/order_cards.py makes the Limit form.
"use strict";

const AS_ORDER = { error: "NotSigned", message: "You chose an order instead of the swap." };
const ORDER_ADVICE = "Other trades cannot invalidate an order. It has the same minimum, and a keeper fills it in a later block, for a tip.";

// ---- the Limit form

function limitForm() {
  return document.querySelector("form#limit");
}

document.addEventListener("input", ({ target }) => {
  const price = limitForm()?.elements.price;
  // An untouched field follows the market. After this assignment, no update changes the limit.
  if (price && target.form === price.form && target !== price) price.value = `${price.value}`;
});

document.addEventListener("click", ({ target }) => {
  const button = target.closest("#limit .flip, #market-price");
  if (!button) return;
  const { give, "limit-get": get, price } = button.form.elements;
  if (button.matches(".flip")) [give.value, get.value] = [get.value, give.value];
  else price.value = price.defaultValue;
  price.dispatchEvent(new Event("input", { bubbles: true }));
});

// ---- a swap as an order

// For the prompt of a swap's signature. `choose` closes it.
function renderOrderChoice(view, choose) {
  if (!attempts.get(swapForm())?.card?.order_blocks) return null;
  return element("div", { class: "stack" }, element("p", { class: "soft" }, ORDER_ADVICE), view.renderButton("Send as an order", choose, {}));
}

// A form that places a failed swap's amount and minimum, if other calls or blocks were the cause.
function renderSwapOrderForm({ terms, order_blocks: blocks }, error) {
  const wasTooSlow = error === OVERTAKEN || ["LimitMissed", "Expired", "ChainFull"].includes(error.error) || [...OVERTAKEN_RULES, ...EXPIRED_RULES].includes(error.rule);
  if (!blocks || error.paid || !(wasTooSlow || error === AS_ORDER)) return null;
  const { wallet, give, amount, min_out, in_btc, pools } = terms;
  const order = { wallet, give, amount, min_out, in_btc, blocks };
  const advice = error.error === "LimitMissed" ? `An order waits up to ${order.blocks} blocks for the same minimum, and costs a tip.` : ORDER_ADVICE;
  return element(
    "form",
    { id: "swap-order", "data-post": `apps/${pools[0]}/orders/place`, "data-answer": "receipt", "data-card": "asked" },
    element("input", { type: "hidden", name: "order", value: JSON.stringify(order), "data-fields": "" }),
    element("p", { class: "soft" }, advice),
    element("button", { class: "main" }, "Send as an order"),
    element("output", { "data-own": "" }),
  );
}

function showOrders() {
  const tab = document.getElementById("tab-orders");
  tab.querySelector("input").click();
  tab.scrollIntoView({ block: "start" });
}

document.addEventListener("paid", ({ detail: { form, output } }) => {
  if (!form.matches("#limit, #swap-order")) return;
  if (document.getElementById("tab-orders")) {
    document.querySelector("#tab-orders input").click();
    const button = element("button", { type: "button" }, "See your orders");
    button.addEventListener("click", showOrders);
    output.append(button);
  }
  if (form === limitForm()) return;
  // Neither the order nor its swap must be sent a second time by one more click.
  keepingFocus(() => showLastSwap("Sent as an order.", [output]));
  empty(swapForm());
  reloadCard(swapForm());
});
