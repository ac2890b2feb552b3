// Starts the playground, or says why it cannot start. This script avoids recent syntax, so that it also
// runs in the browsers that it refuses.

/** @param {string} reason */
function refuse(reason) {
  const status = /** @type {HTMLElement} */ (document.querySelector('#loading [role=status]'));
  status.textContent = reason;
  status.className = 'bad';
  /** @type {HTMLElement} */ (document.querySelector('#loading progress')).hidden = true;
}

const isRecent = 'groupBy' in Map && 'parse' in URL && 'any' in AbortSignal && CSS.supports('zoom', '1') && CSS.supports('color', 'light-dark(red, red)');

if (!isRecent) {
  refuse('This browser is too old for the playground. Use a browser from late 2024 or later.');
} else if (typeof WebAssembly !== 'object') {
  refuse('The playground needs WebAssembly, which is turned off in this browser. Turn it on, or use another browser.');
} else if (location.protocol === 'file:') {
  refuse('Browsers do not run the playground from a file. Put its directory on a web host, or run “make playground”.');
} else if (origin === 'null') {
  refuse('The playground cannot run in this frame, whose sandbox lacks allow-same-origin. Open it in a tab of its own.');
} else {
  import('./page.mjs')
    .then((page) => page.start())
    .catch((error) => refuse(`The playground could not start: ${error.message.replace(/\.$/, '')}. Reload the page to try again.`));
}
