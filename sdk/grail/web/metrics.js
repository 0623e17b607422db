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
  for (const output of document.querySelectorAll("[data-preview] output.offer:not(:has([data-separate]))")) {
    withdraw(output, PRICE_CHANGED);
  }
});

// An app has any number of metrics, so only the browser knows whether their columns fit.
function fitMetricTables() {
  for (const box of document.querySelectorAll(".metric-table")) {
    box.classList.remove("wrapped");
    box.classList.toggle("wrapped", box.scrollWidth > box.clientWidth);
  }
}
document.addEventListener("updated", fitMetricTables);
document.addEventListener("change", fitMetricTables); // a tab shows its table
window.addEventListener("resize", fitMetricTables);
fitMetricTables();
