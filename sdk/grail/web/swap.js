// The swap card: a live quote, the swap with that quote's limit, and its steps.
// grail/page/swap_card.py makes the card.
"use strict";

const TYPING_PAUSE_MS = 250;
const PROGRESS_POLL_MS = isPublicSite() ? 1000 : 150; // a whole class may be polling
const HIGH_IMPACT_PERCENT = 3;
const STEPS = ["prove", "sign", "publish"];

const card = {
  offer: null, // the quote on display, with its attempt and the text of its fields
  requests: 0, // only the answer to the newest request for a quote is shown
  accepted: null, // the newest quote for this input that needs no further consent
  isLossStated: false, // whether the button has asked the user to accept a high cost
  timer: null,
  lastTxid: null,
};

function swapForm() {
  return document.querySelector("form#swap");
}

// ---- the quote

// A rounded price, stated for the more valuable token.
function formatRate({ quote, give, get }) {
  const paid = Number(quote.amount_in) / 10 ** give.decimals;
  const received = Number(quote.amount_out) / 10 ** get.decimals;
  const [base, other, rate] = paid > received ? [get, give, paid / received] : [give, get, received / paid];
  const precision = rate < 10_000 ? { maximumSignificantDigits: 5 } : { maximumFractionDigits: 0 };
  let number = rate.toLocaleString("en-US", precision);
  // As in disambiguate_figure: a field would reject 1,500.
  if (/^\d+,\d+$/.test(number)) number = rate.toLocaleString("en-US", { minimumFractionDigits: 2, maximumFractionDigits: 2 });
  return `1 ${base.label.replace("sats of", "sat of")} = ${number} ${other.label}`;
}

// The fee is paid in sats. A swap of zkBTC also has a price for them, unless it moves that price much.
function formatMinersFee({ quote, give, get }) {
  if (!quote.fee_estimate) return ""; // an unanswered swap that an earlier version has stored
  const sats = `≈ ${formatUnits(quote.fee_estimate, 0)} sats`;
  const sides = [[give, quote.amount_in], [get, quote.amount_out]];
  const [[bitcoin, bitcoinUnits], [other, otherUnits]] = give.name === "zkBTC" ? sides : sides.reverse();
  if (bitcoin.name !== "zkBTC" || !Number(bitcoinUnits) || Number(quote.price_impact_percent) >= HIGH_IMPACT_PERCENT) return sats;
  const value = (Number(quote.fee_estimate) * Number(otherUnits)) / Number(bitcoinUnits) / 10 ** other.decimals;
  return `${sats} (${value.toLocaleString("en-US", { maximumSignificantDigits: 3 })} ${other.label})`;
}

// The only place that sets `card.offer`, so that the card always shows what it would send.
function showOffer(form, offer, notices = []) {
  card.offer = offer;
  const quote = offer?.quote;
  const texts = offer && {
    gets: formatUnits(quote.amount_out, offer.get.decimals),
    route: quote.pools.join(" → "),
    rate: formatRate(offer),
    impact: `${quote.price_impact_percent} %`,
    fee: inViewTerms(quote.pool_fees.join(", then ")),
    miners: formatMinersFee(offer),
    minimum: formatAmount(quote.min_out, offer.get),
  };
  for (const cell of form.querySelectorAll("[id^=quote-]")) cell.textContent = texts?.[cell.id.replace("quote-", "")] ?? "";
  form.querySelector("#quote-impact").className = Number(quote?.price_impact_percent) < HIGH_IMPACT_PERCENT ? "good" : "bad";
  fitDigits(form.querySelector("output"));
  keepingFocus(() => show(form.querySelector("#swap-notices"), "", notices));
  showSwapButton();
}

// Says what the chosen wallet has, if that is less than `units`.
function describeShortfall(units, unit) {
  const balance = balanceOf(unit.id);
  return balance !== null && balance < BigInt(units) ? inViewTerms(`${chosenWallet()} has only ${formatAmount(balance, unit)}`) : "";
}

// The button's text, and whether it can be pressed.
function describeSwapButton(form) {
  if (form.ariaBusy) return ["Swapping…", false];
  if (needsConnection()) return ["Connect wallet", true];
  if (!form.elements.amount.value.trim()) return ["Enter an amount", false];
  if (!card.offer) return [form.querySelector("#swap-notices > *") ? "No quote" : "Getting a quote…", false];
  const { quote, attempt, wallet, give } = card.offer;
  if (attempt.unanswered) return ["Send again", true];
  // A repeat may already have paid from the balance.
  const shortfall = !attempt.wasSent && describeShortfall(quote.amount_in, give);
  if (shortfall) return [shortfall, false];
  if (hasPriceMoved(quote)) return ["The price moved. Accept the new quote", true];
  if (quote.has_high_cost && card.isLossStated) return [`Accept a loss of ${quote.cost_percent} % and swap`, true];
  return [nameActor(`Swap ${formatAmount(quote.amount_in, give)}`, wallet), true];
}

function showSwapButton() {
  const form = swapForm();
  if (!form) return;
  const [text, isEnabled] = describeSwapButton(form);
  // With `disabled`, the button would lose the keyboard's focus.
  Object.assign(form.querySelector(".main"), { textContent: text, ariaDisabled: String(!isEnabled), formNoValidate: needsConnection() });
}

// A live update may arrive just before a click. It must not worsen the swap unnoticed.
function hasPriceMoved(quote) {
  const accepted = card.accepted ?? quote;
  return BigInt(quote.amount_out) < BigInt(accepted.min_out) || quote.amount_in !== accepted.amount_in;
}

async function fetchQuote() {
  const form = swapForm();
  if (!form || form.ariaBusy) return;
  const request = ++card.requests;
  if (!form.elements.amount.value.trim()) return showOffer(form, null);
  try {
    const fields = fieldsOf(form);
    const attempt = attemptOf(form, fields);
    const text = JSON.stringify(fields);
    if (attempt.unanswered) {
      const notices = await earlierCallNotices(form, attempt).catch(() => []);
      if (request !== card.requests) return;
      card.accepted = null;
      return showOffer(form, { ...attempt.offer, attempt, text }, notices); // it is repeated unchanged
    }
    const { wallet, ...wish } = fields;
    const give = unitOf(form.elements.give);
    const get = unitOf(form.elements.get);
    wish.in_btc = [give, get].some(isInBtc);
    const [quote, notices] = await Promise.all([call(`quote?${new URLSearchParams(wish)}`), earlierCallNotices(form, attempt)]);
    if (request !== card.requests) return;
    const warning = quote.warning && element("p", { class: "bad" }, quote.warning);
    card.accepted ??= quote;
    if (!hasPriceMoved(quote)) {
      // While the minimum that the user has read can be met, it does not sink with the price.
      if (BigInt(quote.min_out) < BigInt(card.accepted.min_out)) quote.min_out = card.accepted.min_out;
      card.accepted = quote;
    }
    showOffer(form, { quote, attempt, text, wallet, give, get }, [warning, ...notices]);
  } catch (error) {
    if (request !== card.requests) return;
    showOffer(form, null, renderQuoteError(error));
  }
}

function renderQuoteError(error) {
  const source = error.source && element("p", {}, element("code", {}, error.source));
  const hint = error.hint && element("p", { class: "soft" }, error.hint);
  return [element("p", { class: "bad" }, error.message), source, hint];
}

function discardQuote() {
  const form = swapForm();
  if (!form) return;
  card.requests++;
  card.accepted = null;
  card.isLossStated = false;
  showOffer(form, null);
  clearTimeout(card.timer);
  card.timer = setTimeout(fetchQuote, TYPING_PAUSE_MS);
}

// ---- the swap

function renderSteps(current, { receipt, hasFailed } = {}) {
  const signed = receipt?.operators ? `${receipt.signers} of ${receipt.operators} signed` : "Signed";
  const names = [["Proving", "Proved"], ["Signing", signed], ["Broadcasting", "Broadcast"]];
  const steps = names.map(([running, done], index) => {
    const step = element("li", {}, element("span", { class: "name" }, index < current ? done : running));
    if (index < current) step.className = "done";
    else if (index === current && hasFailed) step.className = "failed";
    else if (index === current) step.ariaCurrent = "step";
    return step;
  });
  if (receipt?.operators) {
    const marks = Array.from({ length: receipt.operators }, (_, index) => element("i", { class: index < receipt.signers ? "signed" : "" }));
    steps[1].prepend(element("span", { class: "signers" }, ...marks));
  }
  return element("ol", { class: "steps" }, ...steps);
}

function showLastSwap(summary, parts, txid = null) {
  card.lastTxid = txid;
  const link = txid && element("a", { href: `transactions/${txid}` }, element("small", { class: "link" }, "View transaction"));
  const title = element("div", { class: "split" }, element("h2", {}, "Your last swap"), link);
  const box = document.getElementById("last-swap");
  if (!box) return; // the exchange is gone
  show(box, "card padded", [element("div", {}, title, element("p", {}, summary)), ...parts]);
  box.scrollIntoView({ block: "nearest" });
}

function showSwapReceipt({ give, get }, receipt) {
  const paid = receipt.gets[give.name];
  const received = receipt.gets[get.name];
  const summary = paid && received ? `${formatAmount(-BigInt(paid), give)} → ${formatAmount(received, get)}` : receipt.summary;
  const repeat = receipt.earlier && headline("The earlier swap is done, and was not paid again");
  const status = element("div", { class: "split", id: "swap-status" });
  showLastSwap(summary, [repeat, renderSteps(STEPS.length, { receipt }), ...warnings(receipt), status], receipt.txid);
}

async function showConfirmation() {
  const txid = card.lastTxid;
  // After net.revert, the network no longer knows the transaction.
  const tx = txid && (await call(`transactions/${txid}`).catch((error) => error.error === "NotFound" && { state: "unknown" }));
  const status = document.getElementById("swap-status");
  if (!tx || !status || txid !== card.lastTxid) return;
  const isWaiting = tx.state === "waiting";
  const states = { waiting: "Waiting for a block", confirmed: tx.final ? "Final" : "Confirmed", unknown: "Undone: no longer on the chain" };
  const text = states[tx.state] ?? `Not on the chain: ${tx.state}`;
  if (status.firstChild?.textContent === text) return;
  const mine = isWaiting && document.getElementById("mine") && element("button", { form: "mine" }, "Mine a block");
  keepingFocus(() => show(status, "split", [element("span", { class: "soft" }, text), mine]));
}

// The index of the step that the server has reached; -1 before the first.
async function fetchStep({ wallet, attempt }) {
  const progress = await call(`wallets/${encodeURIComponent(wallet)}/progress?key=${attempt.key}`).catch(() => null);
  return STEPS.indexOf(progress?.step);
}

async function followSteps(offer, response, onStep) {
  const ended = response.then(() => null, () => null);
  const poll = () => new Promise((resolve) => setTimeout(resolve, PROGRESS_POLL_MS)).then(() => fetchStep(offer));
  let shown = null;
  for (let step = -1; step !== null; step = await Promise.race([ended, poll()])) {
    if (step !== shown) onStep(step);
    shown = step;
  }
}

async function sendSwap(form, offer) {
  const { quote, attempt, wallet, give, get } = offer;
  const body = { wallet, give: give.id, amount: quote.amount_in, pools: quote.pool_ids, tokens: quote.token_ids, min_out: `${quote.min_out} units`, in_btc: [give, get].some(isInBtc) };
  const summary = `${formatAmount(quote.amount_in, give)} → at least ${formatAmount(quote.min_out, get)}`;
  const typed = form.elements.amount.value;
  const isRepeat = attempt.wasSent;
  attempt.offer = { quote, wallet, give, get };
  document.getElementById("pending-result")?.replaceChildren();
  const response = sendAttempt(attempt, "swap", body);
  await followSteps(offer, response, (step) => showLastSwap(summary, [renderSteps(step)]));
  await response.then(
    (receipt) => {
      attempts.delete(form);
      if (form.elements.amount.value === typed) empty(form);
      showSwapReceipt(offer, receipt);
    },
    async (error) => {
      if (attempt.unanswered) {
        const advice = `${NO_ANSWER.message} See its status under Unanswered calls, above. “Send again” pays only once.`;
        return showLastSwap(summary, [headline("This may have been done"), element("p", {}, advice)]);
      }
      const orderForm = renderSwapOrderForm(offer, error);
      if (error === AS_ORDER) {
        showLastSwap(summary, [orderForm]);
        return orderForm.requestSubmit();
      }
      const step = await fetchStep(offer);
      let hint = error.hint;
      if (error.error === "LimitMissed") hint = "check the new quote, or allow more slippage";
      else if (isRepeat && error.error === "InvalidInput") hint = "if the earlier swap is under Pending calls, retry or cancel it there";
      showLastSwap(summary, [step >= 0 && renderSteps(step, { hasFailed: true }), ...problem(error, hint), orderForm]);
    },
  );
}

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form !== swapForm()) return;
  event.preventDefault();
  if (needsConnection()) return openConnectDialog();
  const offer = card.offer;
  if (!describeSwapButton(form)[1]) return;
  // Scripts and the Back button change fields without an input event.
  const fields = fieldsOf(form);
  if (JSON.stringify(fields) !== offer.text || attemptOf(form, fields) !== offer.attempt) return discardQuote();
  if (hasPriceMoved(offer.quote)) {
    card.accepted = offer.quote;
    return showSwapButton();
  }
  // The request has a limit, which replaces the wallet's own bound on the loss.
  if (offer.quote.has_high_cost && !card.isLossStated && !offer.attempt.unanswered) {
    card.isLossStated = true;
    return showSwapButton();
  }
  card.requests++;
  form.ariaBusy = "true";
  showSwapButton();
  try {
    await sendSwap(form, offer);
  } finally {
    form.ariaBusy = null;
    discardQuote();
    document.dispatchEvent(new Event("acted"));
  }
});

// ---- the controls

// A number must not stay in the field when its token changes.
function choosePair(form, give, get) {
  form.elements.give.value = give;
  form.elements.get.value = get;
  form.elements.amount.value = "";
  showUnits();
}

document.addEventListener("input", ({ target }) => {
  const form = swapForm();
  if (!form || (target.form !== form && target.id !== "wallet")) return;
  const { give, get } = form.elements;
  const other = [...give.options].find((option) => option.value !== target.value).value;
  if (target === give) choosePair(form, give.value, give.value === get.value ? other : get.value);
  else if (give.value === get.value) choosePair(form, other, get.value);
  discardQuote();
});

document.addEventListener("click", ({ target }) => {
  const button = target.closest("#swap .flip, #swap [data-separate]");
  if (!button || button.form.ariaBusy) return;
  const form = button.form;
  if (button.matches(".flip")) choosePair(form, form.elements.get.value, form.elements.give.value);
  else separateAttempt(form);
  discardQuote();
});

document.addEventListener("settled", discardQuote);
document.addEventListener("balances", showSwapButton);
document.addEventListener("updated", fetchQuote);
document.addEventListener("updated", showConfirmation);
window.addEventListener("pageshow", discardQuote);
