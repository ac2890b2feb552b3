// The connections between the nodes, and between the page and a node.

/** One end of a connection. As with TCP, the bytes that were written before a close still arrive. */
export class Socket {
  /** @type {Uint8Array[]} The bytes that have arrived and have not been read. */
  chunks = [];

  /** Whether the other end has been closed. */
  hungUp = false;

  /** @type {(() => void) | null} Called when bytes arrive, or when the other end is closed. */
  onchange = null;

  /** @type {Socket | null} The other end, until one of the two is closed. */
  #peer = null;

  /** Returns both ends of a new connection. */
  static pair() {
    const [near, far] = [new Socket(), new Socket()];
    near.#peer = far;
    far.#peer = near;
    return [near, far];
  }

  /** @param {Uint8Array} chunk */
  write(chunk) {
    this.#peer?.chunks.push(chunk);
    this.#peer?.onchange?.();
  }

  /**
   * Moves bytes into a buffer, and returns their number.
   * @param {Uint8Array} buffer
   */
  read(buffer) {
    const chunk = this.chunks.shift();
    if (!chunk) return 0;
    if (chunk.length > buffer.length) this.chunks.unshift(chunk.subarray(buffer.length));
    buffer.set(chunk.subarray(0, buffer.length));
    return Math.min(chunk.length, buffer.length);
  }

  close() {
    const peer = this.#peer;
    if (!peer) return;
    this.#peer = peer.#peer = null;
    peer.hungUp = true;
    peer.onchange?.();
  }
}
