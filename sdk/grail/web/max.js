// Max in an action's form: the largest amount that the server finds for a field.
// grail/page/amounts.py makes the fields; `data-max` has the API's path.
//
// After a press of Max, the field shows a number and the form sends the word "max". The preview
// updates that number, and the server sends no more than the preview has shown, unless it is All.
"use strict";

const SEARCH_DELAY_MS = 250;
const SEARCH_RETRY_MS = 5000;

// Each field's latest search: its `inputs`, and the API's `max` or its `error`.
const searches = new WeakMap();

// The field of each form that is at its Max, with the `inputs`, `text` and `isAll` that it was set for.
const maxChoices = new WeakMap();

const searchQueue = { timer: null, isRunning: false, isStale: false };

// All that a field's Max depends on, apart from the chain. It is null while the form is incomplete.
function searchInputs(field) {
  const others = [...field.form.elements].filter((each) => each !== field && each.matches("input, select, textarea") && !("percent" in each.dataset));
  if (!chosenWallet() || others.some((each) => each.willValidate && !each.validity.valid)) return null;
  const values = others.map((each) => (each.selectedOptions ? selectionOf(each) : [each.value, each.checked]));
  return JSON.stringify([chosenWallet(), values]);
}

// The search that fits the form as it is now, if it has ended.
function currentSearch(field) {
  const search = searches.get(field);
  return search?.inputs === searchInputs(field) ? search : undefined;
}

// Only an edit of the field itself makes its number count as typed. All must not become a number
// because another field or the wallet has changed: that would leave the interest.
function fieldAtMax(form) {
  const choice = maxChoices.get(form);
  if (choice?.field.isConnected && choice.field.value === choice.text) return choice.field;
  maxChoices.delete(form);
  return null;
}

function knownUnit(field) {
  const box = field.closest(".amount");
  return box && !box.querySelector("select:not([name])") ? unitOf(field) : undefined;
}

function formatMax(field, max) {
  const unit = knownUnit(field);
  return unit ? formatUnits(max.amount, unit.decimals) : max.text;
}

function fillMax(field, max) {
  field.value = formatMax(field, max);
  maxChoices.set(field.form, { field, inputs: searchInputs(field), text: field.value, isAll: max.is_all });
}

// Until a search has ended, the field shows the wallet's balance. An action without a search sends that number.
function chooseMax(field) {
  const max = currentSearch(field)?.max;
  if (max) return fillMax(field, max);
  const balance = { amount: balanceOf(unitOf(field).id), is_all: false };
  if (field.dataset.max) fillMax(field, balance);
  else field.value = formatMax(field, balance);
}

// A preview has a newer number than the field's own search.
function followPreview(form, { max }) {
  const field = fieldAtMax(form);
  if (!field || !max) return;
  searches.set(field, { inputs: searchInputs(field), max });
  fillMax(field, max);
  showUnits();
}

function showMax(field) {
  const box = field.closest(".amount, .integer-field");
  const { max, error } = currentSearch(field) ?? {};
  const isOffered = Boolean(max?.payment);
  const isPaidIn = "paidIn" in box.dataset || max?.payment === "in" || error === "InsufficientFunds";
  const unit = knownUnit(field);
  const balance = isPaidIn && unit?.name ? balanceOf(unit.id) : null;
  if (balance === null) box.querySelector(".balance")?.replaceChildren();
  const isBalance = isOffered && !max.is_all && balance === BigInt(max.amount);
  const waiting = max?.waiting ? " (more waits for a block)" : "";
  box.querySelector(".available").textContent = isOffered && !isBalance ? `Available ${formatMax(field, max)}${waiting}` : "";
  const button = box.querySelector(".max");
  button.textContent = max?.is_all ? "All" : "Max";
  // An open preview keeps its amount, so a Max that has since become All is not what it sends.
  const isChosen = fieldAtMax(field.form) === field && (!max || max.is_all === maxChoices.get(field.form).isAll);
  button.ariaPressed = String(isChosen);
  // Until the other fields are filled in, only the wallet's balance is known.
  if (searchInputs(field) !== null || balance === null) button.disabled = !isOffered;
}

async function searchMax(field) {
  const { form } = field;
  const inputs = searchInputs(field);
  let search;
  try {
    search = { inputs, max: await callOnce(field.dataset.max, fieldsOf(form, field)) };
  } catch (problem) {
    if (["Unavailable", "TooManyRequests"].includes(problem.error)) return scheduleSearches(SEARCH_RETRY_MS);
    search = { inputs, error: problem.error };
  }
  searches.set(field, search);
  // While a preview is shown or sent, the field keeps that number.
  const isSettled = form.ariaBusy || form.querySelector("[data-confirm]");
  if (!isSettled && fieldAtMax(form) === field && currentSearch(field)) {
    if (search.max) fillMax(field, search.max);
    else if (maxChoices.get(form).inputs !== inputs) field.value = ""; // its number was for other inputs
  }
  showUnits();
}

// Searches one field at a time, and only in the forms that the user sees.
async function runSearches() {
  if (searchQueue.isRunning) return scheduleSearches();
  searchQueue.isRunning = true;
  const { isStale } = searchQueue;
  searchQueue.isStale = false;
  for (const field of document.querySelectorAll("input[data-max]")) {
    if (!field.getClientRects().length || document.hidden) {
      if (isStale) searches.delete(field);
    } else if (searchInputs(field) !== null && (isStale || !currentSearch(field))) await searchMax(field);
  }
  searchQueue.isRunning = false;
}

function scheduleSearches(delay = SEARCH_DELAY_MS) {
  searchQueue.isStale ||= delay === SEARCH_RETRY_MS;
  clearTimeout(searchQueue.timer);
  searchQueue.timer = setTimeout(runSearches, delay);
}

document.addEventListener("units", () => document.querySelectorAll("input[data-max]").forEach(showMax));
for (const name of ["input", "change", "toggle", "visibilitychange"]) {
  document.addEventListener(name, () => scheduleSearches(), { capture: true });
}
document.addEventListener("change", showUnits);
for (const name of ["updated", "acted"]) {
  document.addEventListener(name, () => {
    searchQueue.isStale = true;
    scheduleSearches();
  });
}
showUnits();
scheduleSearches(0);
