// Repeats the unanswered calls that the page of 0.14.0 has stored in a browser.
//
// Those attempts have no card. A swap has its quote in `offer`, a liquidity call has its terms in
// `preview`, and an action the id of its preview. Any other call was sent as its form's fields.
"use strict";

function upgradeAttempt(stored) {
  if (typeof stored.preview === "object") return stored;
  const notes = ["This sends the earlier call again, with the limits that it had."];
  const card = { terms: {}, button: "Send again", summary: stored.label, rows: [], numbers: {}, notes };
  // The swap's form had no path.
  const addPath = (text) => text && text.replace(/^\[null,/, '["swap",');
  return { ...stored, card, text: addPath(stored.text), publicText: addPath(stored.publicText) };
}

function oldPaymentBody(form, fields, { offer, preview }) {
  const { wallet, slippage_percent, in_btc } = fields;
  if (offer) {
    const { amount_in: amount, pool_ids: pools, token_ids: tokens, min_out } = offer.quote;
    return { wallet, give: offer.give.id, amount, pools, tokens, min_out, in_btc };
  }
  if (!preview) return fields;
  if (form.closest("#liquidity")) return { wallet, slippage_percent, in_btc, terms: preview };
  return { ...fields, preview, slippage_percent: undefined }; // the preview knows its slippage
}
