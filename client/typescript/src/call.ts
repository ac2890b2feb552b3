/** A Call is the state that the attempts of one operation share. */
export interface Call {
  /** Any node can serve the call, so it does not depend on reaching the leader. */
  anyNode?: boolean;
  signal: AbortSignal;
  /** The time at which to give up. */
  until: number;
  /** Is set when a failed write may have taken effect: to "outside" if not in the chosen cluster. */
  mayHaveArrived?: boolean | "outside";
  /** Is like `mayHaveArrived`, but ignores redirects, which nearly always precede the queue. */
  unanswered?: boolean;
  /** Is called after each round of failures during an outage. */
  onOutage?: ((error: unknown) => void) | undefined;
  /** Is set for a background renewal. The renewer repeats it, so the call makes only one round. */
  renewal?: { deadline: number; repeatAt: number; isFinal: boolean };
}

/** The `OutcomeUnknown` errors that are instances of `Unavailable` too. */
export const alsoUnavailable = new WeakSet();
