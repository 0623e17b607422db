// Gets the PSBT of a watch-only wallet's call signed, in a dialog that shows what the call does.
"use strict";

const MAX_PROMPTS = 3;
const MINUTES_PER_BLOCK = 10;
const OVERTAKEN_POLL_MS = 2000;
// The rules by which a signed PSBT is rejected after another call of the app, and after new blocks.
const OVERTAKEN_RULES = ["InputSpent", "OutpointTaken"];
const EXPIRED_RULES = ["StaleTip", "HeightStale"];
// The errors after which the user can hand back the PSBT again.
const CORRECTABLE_ERRORS = ["InvalidInput", "DecodeError", "Truncated", "TrailingBytes", "NotCanonical", "NotConnected"];

// For each of the two causes: the notice in the next prompt, and the error after the last one.
const OVERTAKEN = {
  notice: "Another call came first, so the last PSBT was not used. Check the new result, and sign again.",
  error: "Refused",
  title: "Rejected",
  message: "Another call came first again.",
  hint: "other users' calls spend the same coin as your PSBT. Send the form again in a quiet moment, or ask them for a pause",
};
const EXPIRED = {
  notice: "New blocks came first, so the last PSBT has expired. Check the new result, and sign again.",
  error: "Expired",
  title: "Not done: the PSBT has expired",
  message: "Blocks come too quickly for the time that signing takes.",
  hint: "send the form again and sign sooner, or ask the network's owner for slower blocks, such as one a minute",
};

const RECONNECT_ADVICE = "Close this dialog, press Connect wallet, and send the form again";
const DECLINED = { error: "NotSigned", title: "Not signed", message: "You closed the request for a signature.", hint: "send the form again if you still want it" };

// ---- dialogs

// Shows a modal dialog. Its content is outside `main`, so live updates leave it alone.
function openDialog(id, title) {
  const close = element("button", { "aria-label": "Close" }, "✕");
  const body = element("div", { class: "stack" });
  const output = element("output", { "data-own": "", role: "alert" });
  const heading = element("div", { class: "split" }, element("h2", { id: `${id}-title` }, title), close);
  const dialog = element("dialog", { id, class: "card", "aria-labelledby": `${id}-title` }, element("div", { class: "padded" }, heading, body, output));
  close.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return {
    dialog,
    setBody: (...parts) => show(body, body.className, parts),
    // A button for one step. If the step fails, the dialog says why, and the user can try again.
    renderButton(text, step, attributes = { class: "main" }) {
      const button = element("button", attributes, text);
      button.addEventListener("click", async () => {
        if (button.ariaDisabled) return;
        button.ariaDisabled = "true";
        show(output, "", []);
        await step().catch((error) => show(output, "failed", problem(error)));
        button.ariaDisabled = null;
        output.scrollIntoView({ block: "nearest" });
      });
      return button;
    },
  };
}

function decodeBase64(text) {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

function encodeHex(bytes) {
  return [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}

// A file has a PSBT either as bytes or as text.
async function readPsbtFile(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return encodeHex(bytes.slice(0, 5)) === "70736274ff" ? encodeHex(bytes) : file.text();
}

// The controls with which a user takes a PSBT to another program, and hands back the signed one.
function renderPsbtExchange(view, psbt, buttonText, useSigned) {
  const unsigned = element("textarea", { readonly: "", rows: 2, class: "code" }, psbt);
  const href = URL.createObjectURL(new Blob([decodeBase64(psbt)], { type: "application/octet-stream" }));
  view.dialog.addEventListener("close", () => URL.revokeObjectURL(href));
  const signed = element("textarea", { rows: 2, class: "code", spellcheck: "false" });
  const file = element("input", { type: "file", "aria-label": "File with the signed PSBT" });
  file.addEventListener("change", async () => file.files.length && (signed.value = await readPsbtFile(file.files[0])));
  const handBack = async () => {
    if (!signed.value.trim()) throw { error: "NotSigned", title: "Not signed", message: "The signed PSBT is missing.", hint: "paste it, or choose its file" };
    await useSigned(signed.value);
  };
  return element(
    "div",
    { class: "stack" },
    element("label", {}, element("span", {}, "PSBT to sign"), unsigned),
    element("p", {}, element("button", { "data-copy": psbt }, "Copy"), " ", element("a", { href, download: "unsigned.psbt", class: "link" }, "Download")),
    element("label", {}, element("span", {}, "Signed PSBT"), signed),
    file,
    view.renderButton(buttonText, handBack),
  );
}

// A page on plain HTTP has no `navigator.clipboard`.
async function copyText(button) {
  if (navigator.clipboard) return navigator.clipboard.writeText(button.dataset.copy);
  const field = element("textarea", { readonly: "" }, button.dataset.copy);
  button.after(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  button.focus();
  if (!isCopied) throw new Error("the browser has not copied the text");
}

document.addEventListener("click", async ({ target }) => {
  if (!target.dataset.copy) return;
  await copyText(target).then(
    () => (target.textContent = "Copied"),
    () => (target.textContent = "Not copied: select the text"),
  );
});

// ---- a call's signature

// Warnings come first, and then the call's name. `renderExpiry` replaces the row that would go out of date.
function renderPromptRows(rows) {
  const select = (wanted) => rows.filter(([label]) => label === wanted);
  const others = rows.filter(([label]) => !["warning", "app", "action", "expires"].includes(label));
  return [...warnings({ warnings: select("warning").map(([, text]) => text) }), facts([...select("app"), ...select("action"), ...others])];
}

function formatCount(number) {
  return number.toLocaleString("en-US");
}

// Follows the blocks, the other calls and the connection, so that nobody signs a PSBT in vain.
function renderExpiry(view, { deadline, rows }, request, leave) {
  const status = element("p", { id: "expiry", role: "status", class: "soft" });
  status.textContent = deadline ? `This PSBT expires ${Object.fromEntries(rows).expires}.` : "This PSBT is valid until one of its coins is spent.";
  let pollTimer = null;
  let isFollowing = true;
  const stopUpdates = () => {
    isFollowing = false;
    clearTimeout(pollTimer);
    document.removeEventListener("updated", update);
  };
  const offerRenewal = (text, rule) => {
    stopUpdates();
    show(status, "bad", [text, view.renderButton("Get a new PSBT", () => leave({ rule, isRenewal: true }), {})]);
  };
  const checkOvertaken = async () => {
    const { overtaken } = await fetchOutcome(request);
    if (overtaken && isFollowing) offerRenewal("Another call came first, so do not sign this PSBT. ", OVERTAKEN_RULES[0]);
  };
  // Live updates are not enough: another call may not change this view, and a busy server sends them late.
  const poll = async () => {
    if (!document.hidden && !needsConnection()) await checkOvertaken();
    if (isFollowing) pollTimer = setTimeout(poll, OVERTAKEN_POLL_MS);
  };
  const update = () => {
    if (needsConnection()) return show(status, "bad", [`Your wallet is no longer connected. ${RECONNECT_ADVICE}.`]);
    const blocks = deadline ? deadline - document.getElementById("tip")?.dataset.height : NaN;
    if (blocks <= 0) return offerRenewal("This PSBT has expired: new blocks arrived before your signature. ", EXPIRED_RULES[0]);
    if (blocks > 0) show(status, blocks > 1 ? "soft" : "warn", [`This PSBT expires in ${formatCount(blocks)} block${blocks > 1 ? "s" : ""} (about ${formatCount(blocks * MINUTES_PER_BLOCK)} minutes on Bitcoin; a test network may be faster), at block ${formatCount(deadline)}.`]);
  };
  if (request.key) pollTimer = setTimeout(poll, OVERTAKEN_POLL_MS);
  document.addEventListener("updated", update);
  view.dialog.addEventListener("close", stopUpdates);
  return status;
}

// Resolves to the receipt of the signed PSBT. After a PSBT that the server cannot use, the dialog stays open.
function askForSignature(needed, { path, key, body: { wallet } }, notice) {
  return new Promise((resolve, reject) => {
    const view = openDialog("signing", "Check and sign");
    let submission = null;
    // If the dialog closes while a signed PSBT is on its way, the call may pay.
    view.dialog.addEventListener("close", () => (submission ? submission.then(resolve, reject) : reject(DECLINED)));
    const send = async (psbt) => {
      if (!view.dialog.open || submission) return;
      submission = callOnce("submit", { wallet, psbt });
      const error = await submission.then(() => null, (thrown) => thrown);
      if (!CORRECTABLE_ERRORS.includes(error?.error)) return view.dialog.close();
      submission = null;
      throw error.error === "NotConnected" ? { ...error, hint: `this PSBT was not sent. ${RECONNECT_ADVICE}` } : error;
    };
    const leave = async (reason) => {
      if (submission) return;
      reject(reason);
      view.dialog.close();
      view.dialog.remove(); // the next prompt may open before the event "close"
    };
    const browserWallet = findConnectedProvider();
    const exchange = renderPsbtExchange(view, needed.psbt, "Send", send);
    view.setBody(
      notice && element("p", { class: "bad" }, notice),
      ...renderPromptRows(needed.rows),
      renderExpiry(view, needed, { key, wallet }, leave),
      path === "swap" && renderOrderChoice(view, () => leave(AS_ORDER)),
      element("p", { class: "soft" }, "Your wallet shows no tokens, and may miscount the sats, so you rely on the rows above. This server makes the proof, so it sees private arguments."),
      browserWallet && view.renderButton(`Sign with ${browserWallet.name}`, async () => send(await browserWallet.signPsbt(needed.psbt, needed.inputs))),
      browserWallet ? element("details", {}, element("summary", {}, "Sign in another program"), exchange) : exchange,
    );
  });
}

// Finishes a call if its error asks for a signature. A repeat has the same key and limits.
async function signAndSend(needed, request, prompts = 1, notice = "") {
  if (!needed.psbt) throw needed;
  const { path, body, key } = request;
  let sent;
  try {
    sent = await askForSignature(needed, request, notice);
  } catch (error) {
    // The user's wallet may have broadcast the PSBT by itself. The repeat then pays nothing.
    if ([DECLINED, AS_ORDER].includes(error) && key && (await fetchOutcome({ key, wallet: body.wallet })).state === "paid") return { ...(await callOnce(path, body, key)), earlier: false };
    if (![...OVERTAKEN_RULES, ...EXPIRED_RULES].includes(error.rule)) throw error;
    const cause = EXPIRED_RULES.includes(error.rule) ? EXPIRED : OVERTAKEN;
    if (prompts >= MAX_PROMPTS && !error.isRenewal) throw cause;
    return callOnce(path, body, key).catch((next) => signAndSend(next.error === "Expired" ? EXPIRED : next, request, prompts + 1, cause.notice));
  }
  if (["cancel", "give-up"].includes(path)) return { receipt: sent };
  // Only the call's own receipt has an action's result. The repeat pays nothing.
  try {
    return { ...(await callOnce(path, body, key)), earlier: sent.earlier, signers: sent.signers };
  } catch (error) {
    // The signed transaction may only have split the wallet's tokens for the call.
    const { state } = await fetchOutcome({ key, wallet: body.wallet });
    return state === "paid" ? sent : signAndSend(state === "unknown" ? NO_ANSWER : error, request);
  }
}
