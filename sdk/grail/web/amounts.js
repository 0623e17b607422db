// Fields for amounts: their units, balances and Max. grail/page/amounts.py makes them.
// Only the server reads numbers: see grail/web/typed_fields.py.
"use strict";

function asTyped(field, meaning = {}) {
  return { $typed: field.value.trim(), ...meaning };
}

// The e of 5e-05 is no unit.
function hasTypedUnit(text) {
  return /[a-z₿]/i.test(text.replace(/\de[-+]?\d/i, ""));
}

function isMaxWord(text) {
  return text.trim().toLowerCase() === "max";
}

// Formats a balance exactly, as Denomination.format_number does.
function formatUnits(units, decimals) {
  const scale = 10n ** BigInt(decimals);
  const integer = (BigInt(units) / scale).toLocaleString("en-US");
  if (!decimals) return integer;
  const fraction = (BigInt(units) % scale).toString().padStart(decimals, "0");
  return `${integer}.${fraction.slice(0, 2)}${fraction.slice(2).replace(/0+$/, "")}`;
}

// The id of the token that a select shows. A token's name can pass to a newer token.
function chosenToken(control) {
  return control.selectedOptions?.[0]?.dataset.tokenId;
}

// The unit of the box around an element. It is undefined until the form names a known token.
function unitOf(inner) {
  const box = inner.closest(".amount");
  const units = JSON.parse(box.dataset.units);
  const control = box.dataset.unitFrom ? box.closest("form").elements[box.dataset.unitFrom] : box.querySelector("select");
  if (!control) return units[0];
  const choice = chosenToken(control) ?? (control.value.trim() || ("optional" in control.dataset && "sats"));
  return units.find((unit) => unit.id === choice) ?? units.find((unit) => unit.name === choice);
}

// What a bare number counted in each field, when the field was last shown.
const meanings = new WeakMap();

function meaningOf(unit) {
  return `${unit?.id} ${unit?.decimals}`;
}

// A live update must not change what a typed number means.
function clearChangedFields() {
  for (const field of document.querySelectorAll(".amount input")) {
    const meaning = meanings.get(field);
    if (!meaning || meaning === meaningOf(unitOf(field))) continue;
    field.value = field.defaultValue;
    withdrawOffer(field.form, "The amount's unit has changed.");
  }
}

// A bare number gets the field's unit; a typed unit wins.
function readAmount(field) {
  const unit = unitOf(field);
  if (unit && !unit.name && !unit.suffix) return asTyped(field, { unit: null, label: field.ariaLabel });
  return asTyped(field, { unit: unit?.suffix ?? "", decimals: unit?.decimals ?? 0 });
}

// Long numbers get a line of their own, and a smaller font, so that all digits stay visible.
function fitDigits(field) {
  field.style.setProperty("--length", field.value.length || 1);
  field.parentElement.classList.toggle("stacked", field.value.length > 14);
}

// A longer unit gets a smaller font. Cut off, "sats of zkBTC" would read as plain sats.
const LONG_UNIT = 6;

function showUnits() {
  for (const box of document.querySelectorAll(".amount")) {
    const unit = unitOf(box);
    const balance = unit?.name ? balanceOf(unit.id) : null;
    const isBitcoin = ["zkBTC", "sats"].includes(unit?.name);
    const avatar = box.querySelector(".unit > span");
    avatar.className = unit?.name ? `avatar ${isBitcoin ? "btc" : "token"}` : "";
    avatar.textContent = isBitcoin ? "B" : unit?.name && unit.label[0].toUpperCase();
    box.querySelector(".symbol")?.replaceChildren(unit?.label ?? "");
    const label = unit?.name === "zkBTC" ? "zkBTC balance" : "Balance";
    box.querySelector(".balance")?.replaceChildren(balance === null ? "" : `${label} ${formatUnits(balance, unit.decimals)}`);
    const lacksFee = unit?.name === "sats" && !("takesMax" in box.dataset);
    box.querySelector(".max")?.toggleAttribute("disabled", !balance || lacksFee);
    const field = box.querySelector("input, output");
    field.setAttribute("aria-description", unit?.label ?? "");
    box.classList.toggle("typed-unit", hasTypedUnit(field.value) && !isMaxWord(field.value));
    box.classList.toggle("long-unit", unit?.label.length > LONG_UNIT);
    fitDigits(field);
    meanings.set(field, meaningOf(unit));
  }
  document.dispatchEvent(new Event("units")); // max.js refines the fields of actions
}

document.addEventListener("updated", clearChangedFields); // before wallet.js shows the new units
document.addEventListener("input", showUnits);
document.addEventListener("click", (event) => {
  if (!event.target.matches(".max")) return;
  const field = event.target.closest(".amount, .integer-field").querySelector("input");
  // A number would be out of date after the next payment or change of the fee rate.
  if (field.closest("[data-takes-max]")) field.value = "max";
  else chooseMax(field);
  field.dispatchEvent(new Event("input", { bubbles: true }));
  field.focus();
});
