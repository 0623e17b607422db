// Shows the name of a visitor's wallet as "you", and the paths of fields as labels.
"use strict";

// ---- the visitor

// WALLET_NAME in grail/page/public/session.py, with a possessive or a verb that follows it.
const VISITOR_NAME = /(^|[^\w/@."-])my-wallet(?![\w/@-])('s| [a-z]+s\b)?/g;
const SECOND_PERSON = { "'s": "your", " has": "you have", " is": "you are", " pays": "you pay", " gets": "you get" };

function addressVisitor(text) {
  return text.replace(VISITOR_NAME, (_, before, next) => before + (next ? (SECOND_PERSON[next] ?? `your wallet${next}`) : "you"));
}

// A button's text for a call of this wallet. A visitor has only one.
function nameActor(action, wallet) {
  return isPublicSite() ? action : `${action} as ${wallet}`;
}

// ---- labels

const FIELDS_IN_PATH = /^[\p{L}\p{N}_.]+|\]\.[\p{L}\p{N}_.]+/gu;

// As `format_field_label` in grail/display/key_figures.py: a key or a token's name stays as it is.
function formatFieldLabel(path) {
  return path.replace(FIELDS_IN_PATH, (field) => field.replaceAll("_", " ").trim());
}

// ---- whole texts

function inViewTerms(text) {
  return isPublicSite() ? addressVisitor(text) : text;
}

// Rewords a document from the server. Attributes, and so the values that forms send, stay.
function rewordView(view) {
  const walker = view.createTreeWalker(view.getElementById("main"), NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const text = inViewTerms(walker.currentNode.data);
    if (text !== walker.currentNode.data) walker.currentNode.data = text;
  }
}
rewordView(document);
