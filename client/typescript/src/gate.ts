import { waitFor } from "./time.js";

/** A Gate limits how many operations run concurrently. The others wait in order. */
export class Gate {
  readonly #queue = new Set<() => void>();

  constructor(private free: number) {}

  /** Returns a permit, or undefined if the signal aborts or the time comes first. */
  async enter(signal: AbortSignal, until: number): Promise<Disposable | undefined> {
    const permit = { [Symbol.dispose]: () => this.#leave() };
    if (this.free > 0) {
      this.free--;
      return permit;
    }
    let admit!: () => void;
    const admitted = new Promise<void>((resolve) => (admit = resolve));
    this.#queue.add(admit);
    await waitFor(admitted, signal, until);
    // Only the queue knows whether a permit was passed on just as the wait ended.
    return this.#queue.delete(admit) ? undefined : permit;
  }

  #leave(): void {
    const [admit] = this.#queue;
    if (admit) {
      this.#queue.delete(admit);
      admit();
    } else {
      this.free++;
    }
  }
}
