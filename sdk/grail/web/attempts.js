// The idempotency keys of all forms, and the list of calls whose answers were lost.
//
// An attempt is one intended call, however often it is sent:
//
// key         its idempotency key
// text        its form's path and fields; a form with the same text repeats the attempt
// publicText  the same without an action's arguments; it replaces `text` when the view ends
// wallet      the wallet that pays; none for the faucet
// preview     the terms of the card that the user saw; a live form also has that `card`
// wasSent     whether the server may have seen it
// unanswered  whether it may have paid without the user's knowledge
// state       what the server last said of an unanswered attempt; "failed" if it also knew why
"use strict";

const OUTCOME_POLL_MS = 1000;

// Thousands with one kind of separator. In 1 000,500 and 0,500 the comma is a decimal one.
const GROUPED = /^-?[1-9]\d{0,2}([,'_ \u00a0\u202f])\d{3}(\1\d{3})*$/;

// In Jupyter, the pages of several networks share one storage. So do a visitor's wallets.
function storagePrefix() {
  return `grail call ${document.body.dataset.network}${shownAddress} `;
}

// Each form's newest attempt, and the unanswered attempts of this browser tab by their keys.
const attempts = new WeakMap();
const unansweredAttempts = new Map();
// `failedCall` is the latest call of an earlier view that has failed, until the next call is sent.
const outcomeList = { requests: 0, timer: null, failedCall: null };

// ---- storage

function withStorage(use) {
  try {
    use(isPlayWallet() ? localStorage : sessionStorage); // a play wallet's call outlives its tab
  } catch {
    // A browser may deny storage to a frame. The attempts then last as long as the view.
  }
}

// Browsers write this storage to disk, and any argument of an action may be a secret. Even a hash
// would give away a vote or a bid. So the server compares a repeat's arguments, with its preview's.
function storeAttempt(attempt) {
  const stored = { ...attempt, text: attempt.text && attempt.publicText, unanswered: true };
  withStorage((storage) => storage.setItem(storagePrefix() + attempt.key, JSON.stringify(stored)));
}

function forgetAttempt(attempt) {
  attempt.unanswered = false;
  unansweredAttempts.delete(attempt.key);
  withStorage((storage) => storage.removeItem(storagePrefix() + attempt.key));
}

function failedCallName() {
  return `failed ${storagePrefix()}`;
}

// The view that got the error shows it in its form. Later views ask the server for it.
function storeFailedCall({ key, wallet, label }) {
  withStorage((storage) => storage.setItem(failedCallName(), JSON.stringify({ key, wallet, label })));
}

function forgetFailedCall() {
  outcomeList.failedCall = null;
  withStorage((storage) => storage.removeItem(failedCallName()));
}

function loadAttempts() {
  withStorage((storage) => {
    outcomeList.failedCall = JSON.parse(storage.getItem(failedCallName()));
    const names = Object.keys(storage).filter((name) => name.startsWith(storagePrefix()));
    unansweredAttempts.clear();
    for (const name of names) {
      const attempt = upgradeAttempt(JSON.parse(storage.getItem(name)));
      unansweredAttempts.set(attempt.key, attempt);
    }
  });
}

// ---- a form's attempt

// A typed field as one text, in which 1,000 sats equal 1000 sats. It is only compared, never sent.
// Stored attempts have these texts, so another spelling would make their repeats pay again.
function spellTypedField(_, field) {
  if (field?.$typed === undefined) return field;
  const { $typed: typed, unit, decimals } = field;
  const isInteger = decimals === 0 || unit === undefined;
  const text = isInteger && GROUPED.test(typed) ? typed.replace(/[^\d-]/g, "") : typed;
  return unit && !hasTypedUnit(text) ? `${text} ${unit}` : text;
}

function requestText(form, fields) {
  // Another limit or another display does not make another payment.
  const { slippage_percent, in_btc, ...payment } = fields;
  return JSON.stringify([form.dataset.post, payment], spellTypedField);
}

function attemptOf(form, fields) {
  const text = requestText(form, fields);
  const publicText = requestText(form, { ...fields, arguments: undefined });
  const findUnanswered = (wanted) => [...unansweredAttempts.values()].find((attempt) => attempt.text === wanted);
  const earlier = findUnanswered(text) ?? findUnanswered(publicText);
  if (earlier) attempts.set(form, earlier);
  else if (attempts.get(form)?.text !== text) {
    const key = [...crypto.getRandomValues(new Uint32Array(4))].map((n) => n.toString(16)).join("-");
    attempts.set(form, { text, publicText, key: `page-${key}`, wallet: fields.wallet });
  }
  return attempts.get(form);
}

// Gives the form's next call a new key. An unanswered call stays listed, but no form repeats it.
function separateAttempt(form) {
  const attempt = attempts.get(form);
  attempts.delete(form);
  if (!attempt?.unanswered) return;
  attempt.text = null;
  storeAttempt(attempt);
}

// The calls whose paths do not end with their names.
const CALL_NAMES = {
  "liquidity/add": "add liquidity",
  "liquidity/remove": "remove liquidity",
  "liquidity/collect": "collect fees",
  "orders/place": "place order",
  "orders/cancel": "cancel order",
};

// Sends a call that pays. The attempt is stored first, because the view may end before the answer.
async function sendAttempt(attempt, path, body) {
  const name = CALL_NAMES[path.split("/").slice(-2).join("/")] ?? decodeURIComponent(path.split("/").at(-1));
  const amounts = attempt.card?.summary ? ` (${attempt.card.summary})` : "";
  attempt.label ??= `${attempt.wallet ? `${attempt.wallet}'s` : "the"} call “${name}” at ${new Date().toLocaleTimeString()}${amounts}`;
  Object.assign(attempt, { wasSent: true, state: undefined });
  storeAttempt(attempt);
  forgetFailedCall();
  try {
    const receipt = await call(path, body, attempt.key);
    forgetAttempt(attempt);
    return receipt;
  } catch (error) {
    // A failed repeat says nothing about the first request. Pending calls have their own list.
    const isOpen = error === NO_ANSWER || (attempt.unanswered && !["unpaid", "pending", "partly_paid"].includes((await fetchOutcome(attempt)).state));
    if (isOpen) unansweredAttempts.set(attempt.key, Object.assign(attempt, { unanswered: true }));
    else {
      forgetAttempt(attempt);
      storeFailedCall(attempt);
    }
    throw error;
  } finally {
    showOutcomes();
  }
}

// Clears the error in the form that made a call. Once the call is settled, an equal one is a
// second payment and needs a new key. A cancelled call keeps its key, because it may still pay.
function closeAttempt(key, isSettled) {
  for (const output of document.querySelectorAll("output:has([data-pending-notice])")) withdraw(output); // out of date
  if (outcomeList.failedCall?.key === key) forgetFailedCall();
  if (unansweredAttempts.has(key)) forgetAttempt(unansweredAttempts.get(key));
  for (const form of document.forms) {
    if (attempts.get(form)?.key !== key) continue;
    show(outputOf(form), "", []);
    if (!isSettled) continue;
    attempts.delete(form);
    empty(form);
  }
  showOutcomes();
  document.dispatchEvent(new Event("settled"));
}

// ---- what became of earlier calls

const OUTCOME_TEXTS = {
  paid: "has paid",
  running: "is still in progress",
  pending: "may still pay",
  unpaid: "has not paid",
  partly_paid: "has paid only a part",
  unknown: "may have paid",
};

async function fetchOutcome({ key, wallet, label }) {
  const query = new URLSearchParams({ key, ...(wallet && { wallet }) });
  const outcome = await call(`outcome?${query}`).catch(() => ({ state: "unknown" }));
  return { ...outcome, key, summary: outcome.summary || label };
}

function renderSeparateButton(form) {
  return element("button", { "data-separate": "", form: form.getAttribute("id") }, "Make it a second call");
}

// Stands in for a preview, which would show the effects of a second call, or lack the coins that the
// first one has reserved. Returns null unless the attempt may have paid, or may still pay.
// An unpaid attempt gets a new card. It keeps its key, in case its request is still on its way.
async function offerRepeat(form, attempt) {
  if (!attempt.wasSent) return null;
  const { summary, state } = await fetchOutcome(attempt);
  // Another tab or a program may be finishing a pending call, or have finished it.
  if (state === "unpaid" || (state === "unknown" && !attempt.unanswered)) return null;
  return [
    headline("You have already sent this form"),
    element("p", {}, `With the same input, this repeats ${summary}, which ${OUTCOME_TEXTS[state]}. Only one of the two pays.`),
    element("button", { class: "main", "data-confirm": "", form: form.getAttribute("id") }, "Send again"),
    renderSeparateButton(form),
  ];
}

// A form that repeats a call gets no new card, so the `usualHint` would lead to the same error.
async function adviseOnMissedLimit(form, attempt, usualHint) {
  if (!(await offerRepeat(form, attempt))) return usualHint;
  return "this repeats a pending call, and keeps its limits. For a new quote, cancel that one under Pending calls, and then press “Make it a second call”";
}

// Says how a call relates to the wallet's pending and unanswered ones. Only the user knows whether an
// equal call is a repeat or a second payment. `cancels` has the txids of the calls whose coins it would spend.
async function earlierCallNotices(form, attempt, cancels = []) {
  const { wallet } = attempt;
  const pending = wallet ? await call(`wallets/${encodeURIComponent(wallet)}/pending`) : [];
  const sent = new Set([...unansweredAttempts.values(), ...(attempt.wasSent ? [attempt] : [])]);
  const unlisted = [...sent].filter((each) => each.wallet === wallet && !pending.some(({ key }) => key === each.key));
  const calls = [
    ...pending.map((each) => (each.may_still_pay ? { ...each, state: "pending" } : each)).filter(({ state }) => state in OUTCOME_TEXTS),
    ...(await Promise.all(unlisted.map(fetchOutcome))).filter(({ state }) => state !== "unpaid"),
  ];
  return calls.map(({ key, txid, summary, state, retry }) => {
    const earlier = `${summary}, which ${OUTCOME_TEXTS[state]}`;
    if (key === attempt.key) return element("p", {}, `This repeats ${earlier}. Only one of the two pays. `, renderSeparateButton(form));
    if (cancels.includes(txid)) {
      const text = `This cancels ${earlier}: the wallet has too few other coins. If you want both, first finish that one under Pending calls.`;
      return element("p", { class: "bad", "data-pending-notice": "" }, text);
    }
    const noun = form === swapForm() && unansweredAttempts.has(key) ? "swap" : "call";
    const advice = retry ? " If you only want that one, finish it under Pending calls instead." : "";
    return element("p", { class: "bad", "data-pending-notice": "" }, `This is a new ${noun}, in addition to ${earlier}.${advice}`);
  });
}

function renderOutcome({ key, summary, state, txid, failure }) {
  const link = state === "paid" && element("a", { href: `transactions/${txid}`, class: "link" }, "See the transaction");
  const dismiss = element("button", { "data-dismiss": key, "aria-label": `Dismiss: ${summary}` }, "Dismiss");
  return element(
    "li",
    { id: `unanswered-${key}` },
    headline(summary),
    element("p", {}, `${failure ? `${failure.title}.` : "Its answer was lost."} It ${OUTCOME_TEXTS[state]}. `, link),
    ...(failure ? renderQuoteError(failure) : []),
    state !== "running" && element("p", {}, dismiss, " ", state !== "unpaid" && element("small", {}, "After that, an equal call is a new payment.")),
  );
}

// A form that offers to repeat a call must stop when that call has failed.
function followOutcome({ key, state, failure }) {
  const attempt = unansweredAttempts.get(key);
  if (!attempt) return;
  const oldState = attempt.state;
  attempt.state = failure && state === "unpaid" ? "failed" : state;
  if (attempt.state === oldState || attempt.state !== "failed") return;
  for (const form of document.forms) {
    if (attempts.get(form) === attempt && !form.ariaBusy) withdrawOffer(form);
  }
}

async function showOutcomes() {
  clearTimeout(outcomeList.timer);
  const request = ++outcomeList.requests;
  const outcomes = await Promise.all([...unansweredAttempts.values()].map(fetchOutcome));
  const failed = outcomeList.failedCall && (await fetchOutcome(outcomeList.failedCall));
  if (failed?.failure && failed.state === "unpaid" && !unansweredAttempts.has(failed.key)) outcomes.push(failed);
  const section = document.getElementById("unanswered");
  if (!section || request !== outcomeList.requests) return;
  outcomes.forEach(followOutcome);
  if (!outcomes.length && !section.hasChildNodes()) return;
  const title = outcomes.every(({ failure, state }) => failure && state === "unpaid") ? "Failed calls" : "Unanswered calls";
  const list = element("div", { class: "card" }, element("h2", {}, title), element("ul", {}, ...outcomes.map(renderOutcome)));
  keepingFocus(() => patchChildren(section, element("div", {}, outcomes.length && list)));
  // A call that fails changes no view, so no update would report it.
  if (outcomes.some(({ state }) => state === "running")) outcomeList.timer = setTimeout(showOutcomes, OUTCOME_POLL_MS);
}

document.addEventListener("click", ({ target, detail }) => {
  // After a double click's first half, the next call's button is under the pointer.
  if (target.dataset.dismiss && detail < 2) closeAttempt(target.dataset.dismiss, true);
});
document.addEventListener("connected", loadAttempts);
document.addEventListener("updated", showOutcomes);
// A play wallet's tabs share their attempts, since any tab may be closed before its answer.
window.addEventListener("storage", ({ key, newValue }) => {
  if (!isPlayWallet() || !key?.startsWith(storagePrefix())) return;
  const attemptKey = key.slice(storagePrefix().length);
  if (!newValue) unansweredAttempts.delete(attemptKey);
  else if (!unansweredAttempts.has(attemptKey)) unansweredAttempts.set(attemptKey, upgradeAttempt(JSON.parse(newValue)));
  showOutcomes();
});
// After Back, a browser may bring back a view that has missed the calls of later views.
window.addEventListener("pageshow", (event) => {
  if (event.persisted) loadAttempts();
  showOutcomes();
});
loadAttempts();
