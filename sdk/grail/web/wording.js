// Adapts the server's texts to the view. The JSON API cannot, because programs read its texts.
"use strict";

const NO_LIMIT = "no limit";
const LARGEST_INTEGER = String(2n ** 64n - 1n);

// ---- the visitor

// WALLET_NAME in grail/page/public/session.py, with a possessive or a verb that follows it.
const VISITOR_NAME = /(?<![\w/@."-])my-wallet(?![\w/@-])('s| [a-z]+s\b)?/g;
const SECOND_PERSON = { "'s": "your", " has": "you have", " is": "you are", " pays": "you pay", " gets": "you get" };

function addressVisitor(text) {
  return text.replace(VISITOR_NAME, (_, next) => (next ? (SECOND_PERSON[next] ?? `your wallet${next}`) : "you"));
}

// A button's text for a call of this wallet. A visitor has only one.
function nameActor(action, wallet) {
  return isPublicSite() ? action : `${action} as ${wallet}`;
}

// ---- labels

const FIELDS_IN_PATH = /^[\p{L}\p{N}_.]+|(?<=\])\.[\p{L}\p{N}_.]+/gu;

// As `format_field_label` in grail/display/key_figures.py: a key or a token's name stays as it is.
function formatFieldLabel(path) {
  return path.replace(FIELDS_IN_PATH, (field) => field.replaceAll("_", " ").trim());
}

// ---- amounts

// The unit in which the view's fields count a token, if they all agree.
function findViewUnit(name, view = document) {
  const boxes = [...view.querySelectorAll(".amount[data-units]")];
  const units = boxes.flatMap((box) => JSON.parse(box.dataset.units)).filter((unit) => unit.name === name);
  return units.every((unit) => unit.label === units[0].label) ? units[0] : undefined;
}

// An amount in quotes is an example of what to type, and stays.
const ZKBTC_AMOUNT = /(?<!["'\w.,]|["']-)(?:(\d[\d,]*) sats|(\d[\d,.]*) BTC) of zkBTC(?! per)/g;

function respellZkbtc(text, view) {
  return text.replace(ZKBTC_AMOUNT, (original, sats, btc) => {
    const unit = findViewUnit("zkBTC", view);
    if (!isInBtc(unit)) return original;
    return btc ? `${btc} ${unit.label}` : formatAmount(sats.replaceAll(",", ""), unit);
  });
}

// A shortfall, in which the second number has the unit of the first.
const SHORTFALL = /(?<![\w.,])(\d[\d,]*) ((?:units of |sats of )?[^\s,]+), but needs (\d+(?:,\d{3})*)(?:; ([\d,]+) more|(?=$|[;:,.] |\.$| \())/g;

function completeShortfall(_, first, symbol, second, pending) {
  const unit = symbol.startsWith("units of ") && findViewUnit(symbol.slice("units of ".length));
  const format = (number) => (unit ? formatAmount(number.replaceAll(",", ""), unit) : `${number} ${symbol}`);
  return `${format(first)}, but needs ${format(second)}${pending ? `; another ${format(pending)}` : ""}`;
}

// An argument's value, as in "max_in = 184,467,440,737.09551615 BTC". A balance is never "no limit".
const ARGUMENT_VALUE = /(?<=\w ?= ?|\w is )(\d[\d,.]{18,}\d)(?: (?:\w+ of zkBTC|[A-Z][\w-]*|sats|units))?/g;

// For an error's message and hint.
function clarifyAmounts(text) {
  const nameNoLimit = (original, number) => (number.replace(/\D/g, "") === LARGEST_INTEGER ? NO_LIMIT : original);
  return text.replace(SHORTFALL, completeShortfall).replace(ARGUMENT_VALUE, nameNoLimit);
}

// ---- whole texts

function inViewTerms(text, view = document) {
  return respellZkbtc(isPublicSite() ? addressVisitor(text) : text, view);
}

// Rewords a document from the server. Attributes, and so the values that forms send, stay.
function rewordView(view) {
  const walker = view.createTreeWalker(view.getElementById("main"), NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const text = inViewTerms(walker.currentNode.data, view);
    if (text !== walker.currentNode.data) walker.currentNode.data = text;
  }
}
rewordView(document);
