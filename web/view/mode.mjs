// Shows whether the cluster is in manual mode, and switches it into and out of that mode.

import { isUp } from '../model/cluster.mjs';
import { host } from '../model/host.mjs';
import { failureText, modeName } from '../model/words.mjs';
import { clusterCommand } from '../net/commands.mjs';
import { switchMode } from '../net/manual.mjs';
import { showDialog } from './dialogs.mjs';
import { h } from './dom.mjs';
import { icon } from './shapes.mjs';

/** @import { App } from '../app.mjs' */

/**
 * Offers to switch the mode, and resolves to whether the cluster has been switched.
 * @param {App} app
 * @param {boolean} manual
 * @param {string} reason
 * @param {{title?: string, cancel?: string}} labels
 */
export function offerMode(app, manual, reason, { title, cancel } = {}) {
  const able = Boolean(app.poller.operatorFor(''));
  const someDown = !app.cluster.nodes.every(isUp);
  const command = clusterCommand(app.api, `restart ${manual ? '--manual' : '--no-manual'}`);
  return showDialog({
    title: title || `Switch to ${modeName(manual)}?`,
    body: [
      h('p', null, reason),
      h('p', null, `The switch${title ? ` to ${modeName(manual)}` : ''} restarts all nodes${someDown ? ', including those that are down or paused,' : ''} and ends all faults and limits. The nodes keep their logs and leases.`),
      !host.isPlayground && h('p', null, `If another tab or user is playing a scenario that needs ${modeName(!manual)}, the switch ends that scenario.`),
      !able && h('p', null, `The web UI cannot restart these nodes. Restart them ${manual ? 'with' : 'without'} --lab-manual${command ? ':' : '.'}`),
    ],
    command: command ? () => command : undefined,
    confirm: able ? `Switch to ${modeName(manual)}` : undefined,
    working: 'Restarting the nodes…',
    cancel,
    async submit(_, closed) {
      app.transcript.addGap('the mode was switched');
      const result = await switchMode(app.poller, manual);
      if (result.ok) return '';
      if (closed()) app.notify(failureText(result.body), { bad: true });
      return failureText(result.body);
    },
  });
}

/**
 * The badge in the header of a cluster in lab mode. It is also the button that switches the mode.
 * @param {App} app
 */
export function modeButton(app) {
  const { manual } = app.cluster;
  const reason = manual
    ? 'In automatic mode, election timers fire by themselves again, and a leader without a majority steps down.'
    : 'In manual mode, there is no leader until you time out a node. You also decide how many entries a leader sends, and when a node takes a snapshot.';
  const title = `The nodes run with --lab, so they accept faults and record their messages. Click to switch to ${modeName(!manual)}.`;
  const onclick = () => (app.run ? app.notify('End the scenario before you switch the mode.') : offerMode(app, !manual, reason));
  return h('button.btn.mode', { key: 'mode', type: 'button', class: manual && 'main', title, 'aria-haspopup': 'dialog', onclick },
    icon(manual ? 'hand' : 'timer'), manual ? 'Manual' : 'Automatic', h('span.wide', null, ' mode'));
}
