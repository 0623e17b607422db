// Play wallets of a public web UI, and the notice of requests that wait.
// grail/page/public/views.py makes the elements.
"use strict";

const PLAY_SECRET_KEY = "grail play secret";
const PLAY_UNFUNDED_KEY = "grail play unfunded";
const WAITING_POLL_MS = 1000;

const NO_STORAGE = { message: "This browser does not let the site store a play wallet.", hint: "allow cookies and site data for this site" };

const playState = { isConnecting: false, isFunding: false, mayBeWaiting: true };

function isPlayWallet() {
  return Boolean(document.querySelector("#toolbar[data-play]"));
}

// The secret is stored before the server sees it, so no wallet gets coins and is then forgotten.
function loadPlaySecret() {
  try {
    if (!localStorage.getItem(PLAY_SECRET_KEY)) localStorage.setItem(PLAY_SECRET_KEY, encodeHex(crypto.getRandomValues(new Uint8Array(32))));
    return localStorage.getItem(PLAY_SECRET_KEY);
  } catch {
    throw NO_STORAGE;
  }
}

// Gets the wallet's cookie, and returns its address.
async function sendPlaySecret() {
  const { address } = await callOnce("play", { secret: loadPlaySecret() });
  // Without the cookie, the page would connect and reload for ever.
  await callOnce("waiting").catch((error) => Promise.reject(error.error === "NotConnected" ? NO_STORAGE : error));
  localStorage.setItem(PLAY_UNFUNDED_KEY, "true");
  return address;
}

async function connectPlayWallet() {
  if (playState.isConnecting) return;
  playState.isConnecting = true;
  try {
    rememberConnection({ address: await sendPlaySecret(), isPlay: true });
    showPlayResult("", []);
  } catch (error) {
    playState.isConnecting = false;
    throw error;
  }
}

function showPlayResult(look, parts) {
  const output = document.getElementById("play-result");
  if (output) show(output, look, parts);
}

function showPlayError(error) {
  showPlayResult("failed", problem(error));
}

// The first choice in the dialog Connect wallet, if the site offers it.
function renderPlayChoice(view) {
  const button = document.getElementById("play");
  if (!button) return [];
  const terms = document.getElementById("play-terms").textContent;
  const choice = [view.renderButton(button.textContent, connectPlayWallet), element("p", { class: "soft" }, terms)];
  return offersOnlyPlayWallets() ? choice : [...choice, headline("Or use your own wallet")];
}

function offersOnlyPlayWallets() {
  return Boolean(document.querySelector("#toolbar #play")) && !document.querySelector("#toolbar #connect");
}

function wasPlayWalletConnected() {
  try {
    return JSON.parse(localStorage.getItem(CONNECTION_KEY)).isPlay;
  } catch {
    return false;
  }
}

// A restarted server knows no cookies and no keys.
function reconnectPlayWallet() {
  if (document.getElementById("play") && wasPlayWalletConnected()) connectPlayWallet().catch(showPlayError);
}

function hasLostPlayWallet(sentView) {
  return isPlayWallet() && Boolean(sentView.getElementById("play")) && wasPlayWalletConnected();
}

// An open view connects again without a reload, which would empty its forms.
async function resumePlayWallet() {
  await sendPlaySecret();
  listen();
  await fundPlayWallet();
}

// Each view asks until one gets the answer. The faucet pays only once.
async function fundPlayWallet() {
  if (!document.querySelector("#toolbar[data-play=faucet]") || !localStorage.getItem(PLAY_UNFUNDED_KEY)) return;
  playState.isFunding = true;
  showPlayResult("offer", ["Getting play money…"]);
  try {
    showPlayResult("", warnings(await callOnce("faucet", {})));
    localStorage.removeItem(PLAY_UNFUNDED_KEY);
  } catch (error) {
    showPlayError(error);
  }
  playState.isFunding = false;
  document.dispatchEvent(new Event("acted"));
}

// A new view asks at least once, because the call of a closed tab may still wait.
async function followWaiting() {
  const isBusy = playState.isFunding || unansweredAttempts.size || document.querySelector("form[aria-busy]");
  if (!document.hidden && !needsConnection() && (isBusy || playState.mayBeWaiting)) {
    const texts = await callOnce("waiting").catch(() => []);
    playState.mayBeWaiting = texts.length > 0;
    const notice = document.getElementById("waiting");
    if (notice) patchChildren(notice, element("div", {}, ...texts.map((text) => element("p", {}, text))));
  }
  setTimeout(followWaiting, WAITING_POLL_MS);
}

document.addEventListener("click", ({ target }) => target.matches("#toolbar.visitor #play") && connectPlayWallet().catch(showPlayError));
document.addEventListener("updated", reconnectPlayWallet);
document.addEventListener("updated", () => (playState.isConnecting &&= !isPlayWallet()));
document.addEventListener("connected", fundPlayWallet);
reconnectPlayWallet();
fundPlayWallet();
if (isPublicSite()) followWaiting();
