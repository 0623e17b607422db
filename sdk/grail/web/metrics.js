// Keeps "Your position" with the acting wallet, and previews with the oracle's prices.
"use strict";

const PRICE_CHANGED = "A price has changed. Preview the action again.";

// The server renders the position of the wallet that the stream of updates names.
function followWallet() {
  if (stream && stream.url !== streamAddress()) listen();
}
document.addEventListener("change", ({ target }) => target.id === "wallet" && followWallet());
document.addEventListener("updated", followWallet);
window.addEventListener("pageshow", followWallet);

function readPrices() {
  return document.getElementById("prices")?.dataset.prices;
}

let shownPrices = readPrices();
document.addEventListener("updated", () => {
  if (readPrices() === shownPrices) return;
  shownPrices = readPrices();
  for (const output of document.querySelectorAll("[data-card=asked] output.offer:not(:has([data-separate]))")) {
    withdraw(output, PRICE_CHANGED);
  }
});
