// Tells the user of an older browser why the page does not work. Such a browser may fail to parse
// page.js, so this file is served apart from it, and is ES5.
"use strict";

(function () {
  // Both work from Safari 16, Chrome 105 and Firefox 121.
  var isSupported = window.CSS && CSS.supports("container-type: inline-size") && CSS.supports("selector(:has(a))");
  if (!isSupported) document.getElementById("old-browser").className = "browser-notice";
})();
