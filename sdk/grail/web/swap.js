// The swap card's controls, and the steps of a swap. cards.js shows its quote.
// grail/page/swap_card.py makes the card.
"use strict";

const PROGRESS_POLL_MS = isPublicSite() ? 1000 : 150; // a whole class may be polling
const STEPS = ["prove", "sign", "publish"];

let lastSwapTxid = null;

function swapForm() {
  return document.querySelector("form#swap");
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
  lastSwapTxid = txid;
  const link = txid && element("a", { href: `transactions/${txid}` }, element("small", { class: "link" }, "View transaction"));
  const title = element("div", { class: "split" }, element("h2", {}, "Your last swap"), link);
  const box = document.getElementById("last-swap");
  if (!box) return; // the exchange is gone
  show(box, "card padded", [element("div", {}, title, element("p", {}, summary)), ...parts]);
  box.scrollIntoView({ block: "nearest" });
}

function showSwapReceipt(receipt) {
  const repeat = receipt.earlier && headline("The earlier swap is done, and was not paid again");
  const status = element("div", { class: "split", id: "swap-status" });
  const fees = renderEffects(receipt.rows.slice(-1), receipt);
  showLastSwap(receipt.summary, [repeat, renderSteps(STEPS.length, { receipt }), ...fees, ...warnings(receipt), status], receipt.txid);
}

async function showConfirmation() {
  const txid = lastSwapTxid;
  // After net.revert, the network no longer knows the transaction.
  const tx = txid && (await call(`transactions/${txid}`).catch((error) => error.error === "NotFound" && { state: "unknown" }));
  const status = document.getElementById("swap-status");
  if (!tx || !status || txid !== lastSwapTxid) return;
  const isWaiting = tx.state === "waiting";
  const states = { waiting: "Waiting for a block", confirmed: tx.final ? "Final" : "Confirmed", unknown: "Undone: no longer on the chain" };
  const text = states[tx.state] ?? `Not on the chain: ${tx.state}`;
  if (status.firstChild?.textContent === text) return;
  const mine = isWaiting && document.getElementById("mine") && element("button", { form: "mine" }, "Mine a block");
  keepingFocus(() => show(status, "split", [element("span", { class: "soft" }, text), mine]));
}

// The index of the step that the server has reached; -1 before the first.
async function fetchStep({ wallet, key }) {
  const progress = await call(`wallets/${encodeURIComponent(wallet)}/progress?key=${key}`).catch(() => null);
  return STEPS.indexOf(progress?.step);
}

async function followSteps(attempt, response, onStep) {
  const ended = response.then(() => null, () => null);
  const poll = () => new Promise((resolve) => setTimeout(resolve, PROGRESS_POLL_MS)).then(() => fetchStep(attempt));
  let shown = null;
  for (let step = -1; step !== null; step = await Promise.race([ended, poll()])) {
    if (step !== shown) onStep(step);
    shown = step;
  }
}

async function sendSwap(form, fields, attempt, body) {
  const { summary } = attempt.card;
  const isRepeat = attempt.wasSent;
  const response = sendAttempt(attempt, "swap", body);
  await followSteps(attempt, response, (step) => showLastSwap(summary, [renderSteps(step)]));
  await response.then(
    (receipt) => {
      attempts.delete(form);
      emptyIfUnchanged(form, fields);
      showSwapReceipt(receipt);
    },
    async (error) => {
      if (attempt.unanswered) {
        const advice = `${NO_ANSWER.message} See its status under Unanswered calls, above. “Send again” pays only once.`;
        return showLastSwap(summary, [headline("This may have been done"), element("p", {}, advice)]);
      }
      const orderForm = renderSwapOrderForm(attempt.card, error);
      if (error === AS_ORDER) {
        showLastSwap(summary, [orderForm]);
        return orderForm.requestSubmit();
      }
      const step = await fetchStep(attempt);
      let hint = error.hint;
      if (error.error === "LimitMissed") hint = await adviseOnMissedLimit(form, attempt, error.details?.token === "sats" ? hint : "check the new quote, or allow more slippage");
      else if (isRepeat && error.error === "InvalidInput") hint = "if the earlier swap is under Pending calls, retry or cancel it there";
      showLastSwap(summary, [step >= 0 && renderSteps(step, { hasFailed: true }), ...problem(error, hint), orderForm]);
    },
  );
}

// ---- the controls

// The typed amount stays. The card shows what it means for the new token, before anything is sent.
function choosePair(form, give, get) {
  form.elements.give.value = give;
  form.elements.get.value = get;
  showUnits();
}

document.addEventListener("input", ({ target }) => {
  const form = swapForm();
  if (!form || target.form !== form) return;
  const { give, get } = form.elements;
  if (give.value !== get.value) return;
  const other = [...give.options].find((option) => option.value !== target.value).value;
  if (target === give) choosePair(form, give.value, other);
  else choosePair(form, other, get.value);
});

document.addEventListener("click", ({ target }) => {
  const form = target.closest("#swap .flip")?.form;
  if (!form) return;
  choosePair(form, form.elements.get.value, form.elements.give.value);
  reloadCard(form);
});

document.addEventListener("updated", showConfirmation);
