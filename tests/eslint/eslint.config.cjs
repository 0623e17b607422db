// Checks that browser scripts and style sheets work on iOS 16 and Chrome 105. test_eslint.py runs it.
"use strict";

const fs = require("node:fs");
const path = require("node:path");

const css = require("@eslint/css").default;
const js = require("@eslint/js");
const compat = require("eslint-plugin-compat");
const esX = require("eslint-plugin-es-x");
const html = require("eslint-plugin-html");
const espree = require("espree");
const globals = require("globals");

const { listNewerMembers } = require("./newer-members.cjs");

const OLDEST = { chrome: "105", safari_ios: "16.0" };
const BROWSERSLIST = [`chrome ${OLDEST.chrome}`, `ios_saf ${OLDEST.safari_ios}`];

const WEB = "sdk/grail/web";
const SCRIPTS = [`${WEB}/**/*.js`, "**/*.html"];

// These files are older than this configuration, and only their compatibility is checked. Add none.
const WITHOUT_RECOMMENDED_RULES = [
  ...["amounts", "attempts", "coins", "connect", "forms", "liquidity", "max", "metrics", "orders", "page"],
  ...["passkeys", "play", "results", "signing", "swap", "wallet", "wording"],
].map((name) => `${WEB}/**/${name}.js`);

// The rule for CSS takes a year, not browsers, and 2022 would admit Chrome 108. So it takes 2021, with
// the later features that the oldest browsers have. Look a feature up at MDN before you add it.
const SUPPORTED_CSS = {
  allowAtRules: ["container", "layer"],
  allowFunctions: ["fit-content"],
  allowProperties: [
    ...["color-scheme", "container-type", "outline", "user-select"],
    ...["field-sizing", "resize", "scrollbar-width"], // the page works where these are ignored
  ],
  allowPropertyValues: { "align-content": ["start"], all: ["revert-layer"], "overflow-wrap": ["anywhere"] },
  allowSelectors: ["backdrop", "focus-visible", "has"],
  allowUnits: ["cqi"],
};

function listTopLevelNames(file) {
  const { body } = espree.parse(fs.readFileSync(file, "utf8"), { ecmaVersion: "latest" });
  const declarations = body.flatMap((statement) => statement.declarations ?? [statement]);
  return declarations.map(({ id }) => id?.name).filter(Boolean);
}

// The web UI's scripts are served as one file, so each one sees what the others declare.
function shareTopLevelNames() {
  const folder = path.join(__dirname, "../..", WEB);
  const files = fs.readdirSync(folder).filter((name) => name.endsWith(".js"));
  const names = files.flatMap((name) => listTopLevelNames(path.join(folder, name)));
  return Object.fromEntries(names.map((name) => [name, "writable"]));
}

module.exports = [
  {
    name: "compatibility of scripts",
    files: SCRIPTS,
    plugins: { compat, "es-x": esX, html },
    languageOptions: { ecmaVersion: 2022, sourceType: "script", globals: globals.browser },
    settings: { browsers: BROWSERSLIST, lintAllEsApis: true, ignoreConditionalChecks: true },
    rules: {
      // The parser rejects newer syntax. Safari has these two parts of ES2022 from 16.4.
      "es-x/no-class-static-block": "error",
      "es-x/no-regexp-lookbehind-assertions": "error",
      ...esX.configs["flat/no-iterator-helpers"].rules,
      "compat/compat": "error",
      "no-restricted-properties": ["error", ...listNewerMembers(OLDEST)],
    },
  },
  { files: ["examples/**/*.html"], languageOptions: { sourceType: "module" } },
  {
    name: "recommended rules",
    files: SCRIPTS,
    ignores: [...WITHOUT_RECOMMENDED_RULES, "examples/frontend/index.html"],
    rules: js.configs.recommended.rules,
  },
  {
    name: "one scope for the web UI's scripts",
    files: [`${WEB}/**/*.js`],
    ignores: WITHOUT_RECOMMENDED_RULES,
    languageOptions: { globals: shareTopLevelNames() },
    rules: {
      "no-redeclare": ["error", { builtinGlobals: false }],
      "no-unused-vars": ["error", { vars: "local" }],
    },
  },
  {
    name: "the script that older browsers run",
    files: [`${WEB}/**/browser-check.js`],
    languageOptions: { ecmaVersion: 5 },
  },
  {
    name: "compatibility of style sheets",
    files: [`${WEB}/**/*.css`, "sdk/grail/markup/embedded.css"],
    plugins: { css },
    language: "css/css",
    rules: {
      "css/use-baseline": ["error", { available: 2021, ...SUPPORTED_CSS }],
    },
  },
];
