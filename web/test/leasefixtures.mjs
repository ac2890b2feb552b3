// Builds the events and leases for the tests of the lease model.

let seq = 0;

/** Returns an event that arrived at 1,000 ms times its index. */
export const event = (index, kind, name, fields) =>
  ({ index, term: 2, kind, name, at: new Date(index * 1000).toISOString(), why: '', arrivedAt: index * 1000, late: false, seq: ++seq, ...fields });

export const granted = (index, name, fields) => event(index, 'granted', name, { holder: 'alice', token: index, ...fields });

/** Returns a held lease as the leader reports it. */
export const held = (name, token, fields) =>
  ({ name, state: 'held', holder: 'alice', token, ttl_ms: 60_000, remaining_ms: 50_000, renewals: 0, waiters: 0, ...fields });

/** Returns the result of listing all leases. */
export const listed = (index, leases, fields) => ({ leases, index, at: index * 1000, covers: () => true, single: false, ...fields });
