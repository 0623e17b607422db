// Fields for an app's coins. grail/page/coin_fields.py makes them.
// A form chooses only the acting wallet's coin by itself, and only if the wallet has exactly one.
"use strict";

// The fields in which the user has chosen, and each field's coins when it was last shown.
const deliberateFields = new WeakSet();
const shownCoins = new WeakMap();

function selectionOf(field) {
  return JSON.stringify([...field.selectedOptions].map(identity));
}

// An action that takes anybody's coin, such as a liquidation, may be meant for one that is beyond its limit.
function mayMeanOthers(field, ownCoin) {
  const takesAnyCoin = field.dataset.openForms.split(" ").includes(field.form.getAttribute("id"));
  return takesAnyCoin && !ownCoin.matches("[data-beyond-limit]") && field.querySelector("[data-beyond-limit]") !== null;
}

function selectOwnCoin(field) {
  const ownCoins = [...field.options].filter((option) => option.dataset.wallets?.split(" ").includes(chosenWallet()));
  // Of two fields for one kind of coin, such as a source and a target, the form cannot tell which is the user's.
  const siblings = [...field.form.elements].filter((each) => each.dataset.coins === field.dataset.coins);
  const isObvious = ownCoins.length === 1 && siblings.length === 1 && !field.multiple && !mayMeanOthers(field, ownCoins[0]);
  field.value = isObvious ? ownCoins[0].value : "";
}

function showCoins() {
  for (const field of document.querySelectorAll("[data-coins]")) {
    if (!deliberateFields.has(field)) selectOwnCoin(field);
    if (shownCoins.has(field) && shownCoins.get(field) !== selectionOf(field)) withdrawOffer(field.form, "The chosen coin has changed, or is gone.");
    shownCoins.set(field, selectionOf(field));
  }
}

// A choice holds for one call of one wallet.
function resetCoins(inside) {
  for (const field of inside.querySelectorAll("[data-coins]")) deliberateFields.delete(field);
  showCoins();
}

document.addEventListener("change", ({ target }) => {
  if (target.id === "wallet") resetCoins(document);
  if (!target.matches("[data-coins]")) return;
  deliberateFields.add(target);
  showCoins();
});
document.addEventListener("updated", showCoins);
window.addEventListener("pageshow", (event) => event.persisted && resetCoins(document));
showCoins();
