// eslint-plugin-compat does not know what `element` is in `element.checkVisibility()`.
// So such members are restricted by their names, which come from MDN's compatibility data.
"use strict";

const { api, javascript } = require("@mdn/browser-compat-data");

// The first version of a browser that has a feature under its standard name, and without a flag.
function findFirstVersion(feature, browser) {
  const statements = [feature.__compat.support[browser]].flat();
  const standard = statements.filter((each) => !each.prefix && !each.alternative_name && !each.flags);
  const versions = standard.filter((each) => each.version_added).map((each) => each.version_added.replace("≤", ""));
  return Math.min(...versions.map((version) => parseFloat(version) || Infinity));
}

function isSupported(feature, browsers) {
  return Object.entries(browsers).every(([browser, version]) => findFirstVersion(feature, browser) <= parseFloat(version));
}

function listMembers(type) {
  return Object.entries(type).filter(([, member]) => member.__compat);
}

// Returns options of no-restricted-properties. A name that is supported on any type is left out.
function listNewerMembers(browsers) {
  const types = Object.entries({ ...api, ...javascript.builtins }).filter(([, type]) => isSupported(type, browsers));
  const members = types.flatMap(([typeName, type]) => listMembers(type).map(([name, member]) => ({ typeName, name, member })));
  const supportedNames = new Set(members.filter(({ member }) => isSupported(member, browsers)).map(({ name }) => name));
  const newer = members.filter(({ name }) => !supportedNames.has(name));
  return newer.map(({ typeName, name }) => ({
    property: name.replace(/_static$/, ""),
    ...(name.endsWith("_static") && { object: typeName }),
    message: `The oldest supported browsers lack ${typeName}.${name.replace(/_static$/, "")}.`,
  }));
}

module.exports = { listNewerMembers };
