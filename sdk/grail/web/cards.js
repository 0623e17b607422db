// The card of a paying form: what it pays and gets at worst, and its fee. grail/page/api/cards makes it.
// A form sends only the `terms` of the card on display, and only while its fields are those of that card.
//
// data-card="live"   the card follows the fields and the network, and the form's button sends it
// data-card="asked"  the form's button asks for the card, which has a button of its own
// data-is-quoted     the card has a quote even without a wallet
// data-missing       on a live form that a script completes: what the user must still enter, if anything
// data-filled        on an output that shows the card's amount of its token
"use strict";

const TYPING_PAUSE_MS = 250;
const CARD_RETRY_MS = 3000;
const PASSING_ERRORS = ["NoAnswer", "TooManyRequests", "Unavailable"];

// Each form's state. A change of its fields replaces the state, so a late answer finds its own gone.
//
// text       the form's fields as JSON
// attempt    the attempt that sending would make
// card       the card on display
// accepted   the terms that the user has read; an update cannot worsen them unnoticed
// consented  the card's `consent`, once the button has shown it
const cardStates = new WeakMap();
const sendingForms = new WeakSet();

// The state whose card each output awaits. Forms may share an output, as the orders of a list do.
const awaitedStates = new WeakMap();

function isLive(form) {
  return form?.dataset.card === "live";
}

async function fetchCard(form, fields, attempt, accepted) {
  const card = await callOnce(`card/${form.dataset.post}`, { ...fields, accepted });
  // Neither a card that cannot be sent nor a cancellation is a second payment.
  const notices = card.terms && form.dataset.answer === "receipt" ? await earlierCallNotices(form, attempt, card.cancels) : [];
  // Only the user knows whether this is a second payment. A swap's card only says so.
  if (form !== swapForm() && isLive(form) && notices.some((each) => each.matches(".bad"))) card.consent ||= "Send anyway";
  return { card, notices };
}

// Metrics say more than the fields that they are computed from, so those are folded.
// Without metrics, only `foldedFields` are. The last row is the miners' fee, which `sats_rows` follow.
function renderEffects(rows, said, foldedFields = []) {
  const { metric_rows: metrics = [], change_rows: changes = [], sats_rows: satsRows = [], bad_rows: badRows = [] } = said;
  const stored = changes.filter(([path]) => metrics.length || foldedFields.includes(path.split(/[.[]/)[0]));
  const paths = new Set(changes.map(([path]) => path));
  const label = ([name, text]) => [paths.has(name) ? formatFieldLabel(name) : name, badRows.includes(name) ? element("span", { class: "bad" }, text) : text];
  const folded = new Set(stored.map((row) => JSON.stringify(row)));
  const shown = rows.filter((row) => !folded.has(JSON.stringify(row))).map(label);
  const metricRows = metrics.map(([name, text]) => [formatFieldLabel(name), text]);
  const details = stored.length > 0 && element("details", { class: "stored" }, element("summary", {}, "Stored fields"), facts(stored.map(label)));
  return [facts([...shown.slice(0, -1), ...metricRows, ...shown.slice(-1), ...satsRows]), details];
}

function renderCardNotices(card) {
  const render = (look, texts = []) => texts.map((text) => element("p", { class: look }, text));
  return [...render("bad", card.notices), ...render("warn", card.limit_warnings), ...render("bad", card.warnings), ...render("soft", card.notes)];
}

function renderQuoteError(error) {
  const source = error.source && element("p", {}, element("code", {}, error.source));
  const hint = error.hint && element("p", { class: "soft" }, error.hint);
  return [element("p", { class: "bad" }, error.message), source, hint];
}

// Whether a press of `button` sends the form. Otherwise the press leads to a card, or to a consent.
async function confirmCard(form, fields, attempt, button) {
  const state = cardStates.get(form);
  const isCurrent = state?.text === JSON.stringify(fields) && state.attempt === attempt;
  if (isLive(form)) {
    // Scripts and the Back button change fields without an input event.
    if (!isCurrent) reloadCard(form);
    if (!isCurrent || !consentToLiveCard(state)) return false;
  } else if (!button?.hasAttribute("data-confirm") || !(isCurrent || attempt.wasSent)) {
    await showAskedCard(form, fields, attempt);
    return false;
  }
  if (isCurrent && !state.isRepeat) {
    if (attempt.preview !== state.card.terms) attempt.label = undefined; // it has the earlier card's amounts
    attempt.preview = state.card.terms;
    if (isLive(form)) attempt.card = state.card; // an action's card may show a secret, so it is not stored
  }
  return true;
}

// The request for an attempt's terms.
function paymentBody(form, fields, attempt) {
  if (typeof attempt.preview !== "object") return oldPaymentBody(form, fields, attempt);
  const body = { ...attempt.preview, arguments: fields.arguments };
  // A repeat also keeps to the slippage on display, which the user may have lowered since the card.
  const hasSlippage = form !== swapForm() && form.querySelector(".slippage:not(.unneeded)");
  return attempt.wasSent && hasSlippage ? { ...body, slippage_percent: fields.slippage_percent } : body;
}

// ---- a card that the user asks for

// A card accepts any loss that it shows. So for a large one, `confirm` only states it and asks again.
function askTwice(confirm, card) {
  confirm.type = "button";
  confirm.addEventListener("click", () => {
    const accept = element("button", { class: "main consent", "data-confirm": "", form: confirm.getAttribute("form") }, card.consent);
    confirm.replaceWith(element("p", { class: "bad", role: "alert" }, `Nothing is sent yet. ${card.warnings.join(" ")}`), accept);
    accept.focus();
  });
}

// `above` is shown before the card.
async function showAskedCard(form, fields, attempt, above = []) {
  const output = outputOf(form);
  const text = JSON.stringify(fields);
  const state = { text, attempt };
  cardStates.delete(form);
  awaitedStates.set(output, state);
  const repeat = await offerRepeat(form, attempt);
  if (awaitedStates.get(output) !== state) return;
  if (repeat) return showResult(output, "offer", [...above, ...repeat]);
  show(output, "offer", [...above, "Getting the preview…"]);
  const prices = readPrices();
  const { card, notices, error } = await fetchCard(form, fields, attempt).catch((error) => ({ error }));
  if (awaitedStates.get(output) !== state) return;
  if (error) throw error;
  if (JSON.stringify(fieldsOf(form)) !== text) return show(output, "", []); // the user has typed on
  if (readPrices() !== prices) return show(output, "", [PRICE_CHANGED]);
  cardStates.set(form, Object.assign(state, { card }));
  followPreview(form, card);
  if (card.has_slippage) showSlippage(form);
  const confirm = element("button", { class: "main", "data-confirm": "", form: form.getAttribute("id") }, nameActor(card.button, fields.wallet));
  if (card.consent) askTwice(confirm, card);
  const effects = renderEffects(card.rows, card, foldedFieldsOf(form));
  const last = card.terms ? confirm : element("p", { class: "bad" }, card.button);
  showResult(output, "offer", [...above, headline("Preview. Nothing is sent yet."), ...renderCardNotices(card), ...effects, ...notices, last]);
}

function showSlippage(form) {
  form.querySelector(".slippage")?.classList.remove("unneeded");
}

// Such a card belongs to the fields and the wallet that it was made for.
function withdraw(inside, reason = "") {
  for (const button of inside.querySelectorAll("[data-confirm]")) show(button.closest("output"), "", [reason]);
}

function withdrawOffer(form, reason) {
  if (isLive(form)) reloadCard(form);
  else withdraw(outputOf(form) ?? form, reason);
}

function withdrawOrphanedCards() {
  for (const button of document.querySelectorAll("[data-confirm]")) {
    if (!button.form) withdraw(button.closest("output"), "This is no longer possible. Nothing was sent.");
  }
}

// ---- a live card

function findMissingInput(form) {
  const isIncomplete = [...form.elements].some((field) => field.willValidate && !field.validity.valid);
  return form.dataset.missing ?? (isIncomplete ? form.dataset.label : "");
}

// The button's text, and whether it can be pressed.
function describeLiveButton(form) {
  const { card, error, attempt, consented, isRepeat } = cardStates.get(form) ?? {};
  if (sendingForms.has(form)) return ["Sending…", false];
  if (needsConnection()) return ["Connect wallet", true];
  if (findMissingInput(form)) return [findMissingInput(form), false];
  if (!card) return [error ? "No quote" : "Getting a quote…", false];
  if (isRepeat && attempt.unanswered) return ["Send again", true];
  if (!card.terms) return [inViewTerms(card.button), false];
  if (card.has_worsened) return ["The amounts have changed. Accept the new quote", true];
  if (card.consent && consented === card.consent) return [card.consent, true];
  if (attempt.unanswered && attempt.state !== "failed") return ["Send again", true];
  return [nameActor(card.button, attempt.wallet), true];
}

function showLiveButton(form) {
  const [text, isEnabled] = describeLiveButton(form);
  const button = form.querySelector(":scope > .main");
  button.classList.toggle("consent", text === cardStates.get(form)?.card?.consent);
  // With `disabled`, the button would lose the keyboard's focus.
  Object.assign(button, { textContent: text, ariaDisabled: String(!isEnabled), formNoValidate: needsConnection() });
}

// Returns whether the card needs no further consent. Otherwise this press has given one.
function consentToLiveCard(state) {
  const { card } = state;
  if (state.isRepeat) return true;
  if (card.has_worsened) {
    card.has_worsened = false;
    state.accepted = card.terms;
  } else if (card.consent && state.consented !== card.consent) state.consented = card.consent;
  else return true;
  return false;
}

function showLiveCard(form, notices = []) {
  const { card, error } = cardStates.get(form) ?? {};
  const box = form.querySelector(".live-card");
  const [rows, noticeBox] = box.children;
  // The button stays under the finger while the next card loads.
  box.style.minHeight = card || error || findMissingInput(form) ? "" : `${box.offsetHeight}px`;
  keepingFocus(() => {
    show(rows, "", card ? renderEffects(card.rows, card) : []);
    show(noticeBox, "", error ? renderQuoteError(error) : [...renderCardNotices(card ?? {}), ...notices]);
  });
  showLiveButton(form);
  showCardInFields(form, card);
}

// Without a card, the fields that follow it are empty.
function showCardInFields(form, card) {
  for (const output of form.querySelectorAll("[data-filled]")) {
    output.textContent = card?.numbers[unitOf(output).name] ?? "";
    fitDigits(output);
  }
  form.dispatchEvent(new CustomEvent("card", { bubbles: true, detail: card }));
}

async function loadLiveCard(form, state) {
  const fields = fieldsOf(form);
  const attempt = attemptOf(form, fields);
  const text = JSON.stringify(fields);
  if (attempt.card && (await offerRepeat(form, attempt))) {
    const notices = await earlierCallNotices(form, attempt).catch(() => []);
    return { text, attempt, card: attempt.card, notices, isRepeat: true };
  }
  const accepted = state.text === text ? state.accepted : undefined;
  const { card, notices } = await fetchCard(form, fields, attempt, accepted);
  return { text, attempt, card, notices, isRepeat: false, accepted: card.has_worsened ? accepted : (card.terms ?? undefined) };
}

// Fetches the card again. Until the answer, the card on display can still be sent.
async function refreshCard(form) {
  if (!cardStates.has(form)) cardStates.set(form, {});
  const state = cardStates.get(form);
  if (sendingForms.has(form) || !form.getClientRects().length) return;
  if (findMissingInput(form)) return showLiveCard(form);
  state.isStale = true;
  if (state.isLoading) return;
  Object.assign(state, { isLoading: true, isStale: false });
  const { accepted } = state;
  const loaded = await loadLiveCard(form, state).catch((error) => ({ error }));
  state.isLoading = false;
  if (cardStates.get(form) !== state || sendingForms.has(form)) return;
  const isPassing = PASSING_ERRORS.includes(loaded.error?.error);
  if (isPassing) setTimeout(refreshCard, CARD_RETRY_MS, form);
  const hasAcceptedMeanwhile = state.accepted !== accepted;
  if (!hasAcceptedMeanwhile && !(isPassing && state.card)) {
    Object.assign(state, { card: undefined, error: undefined }, loaded);
    showLiveCard(form, loaded.notices);
  }
  if (state.isStale || hasAcceptedMeanwhile) refreshCard(form);
}

// Discards the card at once, and fetches a new one after a pause in the typing.
function reloadCard(form) {
  const state = {};
  // The card shows what is being sent, but the fields may now have other tokens and amounts.
  if (sendingForms.has(form)) return showCardInFields(form, undefined);
  cardStates.set(form, state);
  showLiveCard(form);
  setTimeout(() => cardStates.get(form) === state && refreshCard(form), TYPING_PAUSE_MS);
}

function forEachLiveForm(update) {
  return () => document.querySelectorAll("form[data-card=live]").forEach((form) => update(form));
}

document.addEventListener("input", ({ target }) => {
  if (target.id === "wallet") forEachLiveForm(reloadCard)();
  else if (target.form) withdrawOffer(target.form);
});
// A tab or a fold may show a form. The event "toggle" does not bubble.
document.addEventListener("change", ({ target }) => target.matches(".tab input") && forEachLiveForm(refreshCard)());
document.addEventListener("toggle", forEachLiveForm(refreshCard), true);
document.addEventListener("updated", forEachLiveForm(refreshCard));
document.addEventListener("updated", withdrawOrphanedCards);
document.addEventListener("settled", forEachLiveForm(reloadCard));
document.addEventListener("connected", forEachLiveForm(reloadCard));
window.addEventListener("pageshow", forEachLiveForm(reloadCard));
