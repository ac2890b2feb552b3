/** A Call is the state that the attempts of one operation share. */
export interface Call {
  signal: AbortSignal;
  /** The time at which to give up. */
  until: number;
  /** Becomes true when a write has failed in such a way that it may have taken effect. */
  mayHaveArrived?: boolean;
  /** Is like `mayHaveArrived`, but ignores redirects, which nearly always precede the queue. */
  unanswered?: boolean;
  /** Is called after each round of failures during an outage. */
  onOutage?: ((error: unknown) => void) | undefined;
  /** Is set for a background renewal. The renewer repeats it, so the call makes only one round. */
  renewal?: { deadline: number; repeatAt: number; isFinal: boolean };
}
