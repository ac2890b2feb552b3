// Begins the tour at a later step, by running the blocks of the earlier steps in the terminal.
//
// One loop runs one block at a time. It ends after the last block, or at the first block that fails or is stopped.
// It never repeats a block, because a block that has partly run may have changed the cluster. These are the races:
//
//   - The student's own input takes the terminal between two blocks. The loop waits, and skips a block that the input has completed.
//   - The student closes the tour, which changes the format of curl's output. The next block waits until the tour is open.
//   - The tab is hidden, and draws no frames. The loop needs only timers.

import { sleep } from '../../web/net/api.mjs';
import { commandsIn } from './tourtext.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Terminal } from './terminal.mjs' */
/** @import { Progress } from './tourprogress.mjs' */

const pollPeriod = 50;

export class CatchUp {
  /** @type {'running' | 'arrived' | 'stopped' | 'failed'} */
  state = 'running';

  /**
   * @param {Progress} progress
   * @param {number} target The position of the step at which the student begins. An earlier step must have a block.
   */
  constructor(progress, target) {
    this.progress = progress;
    this.target = target;
    this.blocks = progress.blocks.filter(({ position }) => position < target);
    /** The block that is running, or at which the loop has ended. */
    this.block = this.blocks[0];
  }

  /**
   * @param {App} app
   * @param {Terminal} terminal
   */
  async run(app, terminal) {
    const { progress } = this;
    for (const block of this.blocks) {
      this.block = block;
      do await sleep(pollPeriod);
      while (!app.tour?.isOpen || this.#isUnsettled(terminal));
      if (progress.current !== block) continue;

      const ending = await terminal.run(commandsIn(block.element));
      while (progress.current === block && this.#isUnsettled(terminal)) await sleep(pollPeriod);
      if (ending === 'stopped' || progress.current === block) {
        this.state = ending === 'stopped' ? 'stopped' : 'failed';
        return;
      }
    }
    this.state = 'arrived';
  }

  /** @type {(terminal: Terminal) => boolean} Reports whether an input is running, or may still complete the current block. */
  #isUnsettled(terminal) {
    this.progress.update();
    return terminal.session.isBusy || this.progress.isRunning;
  }
}
