// The JSON types of the HTTP API, limited to the fields that the web UI reads.
// httpapi/openapi.yaml describes them in full.

/** @typedef {{id: string, address: string}} Address */
/** @typedef {Address & {suffrage: 'voter' | 'nonvoter'}} Member */

/**
 * @typedef {object} Status
 * @property {string} id
 * @property {string} address
 * @property {string} role
 * @property {number} term
 * @property {Address | null} leader
 * @property {string} cluster_id
 * @property {string} [life_id]
 * @property {number} last_index
 * @property {number} commit_index
 * @property {number} applied_index
 * @property {number} [snapshot_index]
 * @property {string} state_hash
 * @property {number | null} last_contact_ms
 * @property {number} heartbeat_timeout_ms
 * @property {(Address & {reachable: boolean, last_heard_ms: number | null})[] | null} peers
 * @property {number} leases
 * @property {number} uptime_ms
 * @property {boolean} lab
 * @property {boolean} control
 * @property {boolean} [manual] Whether the node runs with --lab-manual.
 * @property {string} [cluster_command] What the user types to run the cluster command, if it has started the node.
 * @property {Fault[]} [faults] Oldest first.
 * @property {string} [waiting]
 */

/**
 * @typedef {object} Fault
 * @property {string} id
 * @property {string} fault
 * @property {number} remaining_ms
 * @property {number} duration_ms
 * @property {string[]} [peers]
 * @property {'in' | 'out' | 'both'} [direction]
 * @property {number} [index] The highest index that an entry_limit lets the node send.
 */

/**
 * @typedef {object} LogEntry
 * @property {number} index
 * @property {number} term
 * @property {string} kind
 * @property {string} [name]
 * @property {string} [holder]
 * @property {number} [token]
 * @property {number} [wait_ms]
 * @property {number} [slots]
 * @property {string} [register]
 * @property {Address} [node]
 * @property {Member[]} [members]
 * @property {unknown[]} [renewals]
 * @property {number} [renewalCount] Not part of the API: log.mjs keeps it instead of the renewals.
 */

/** @typedef {'heartbeat' | 'append_entries' | 'pre_vote' | 'request_vote' | 'install_snapshot' | 'timeout_now'} RPC */

/**
 * @typedef {object} TraceRecord
 * @property {number} seq
 * @property {number} t_us
 * @property {'sent' | 'response' | 'received' | 'role' | 'stored' | 'control'} type
 * @property {number} term
 * @property {string} role
 * @property {number} commit_index
 * @property {number} last_index
 * @property {string} [peer]
 * @property {RPC} [rpc]
 * @property {number} [request_term]
 * @property {number} [log_index]
 * @property {number} [log_term]
 * @property {number} [entries]
 * @property {number} [compared_term] The term of the receiver's own entry at log_index.
 * @property {boolean} [transfer] It means nothing in manual mode, where every vote request has it.
 * @property {number} [request]
 * @property {number} [response_term]
 * @property {boolean} [success]
 * @property {boolean} [error]
 * @property {string} [leader]
 * @property {number} [last_term]
 * @property {'term' | 'vote' | 'append' | 'delete' | 'snapshot'} [stored]
 * @property {number} [stored_term]
 * @property {string} [kind]
 * @property {string} [action]
 * @property {number} [began_us]
 */

/**
 * @typedef {object} Trace
 * @property {string} node
 * @property {string} boot_id
 * @property {number} now_us
 * @property {boolean} more
 * @property {TraceRecord[]} records
 */

/**
 * @typedef {object} Lease
 * @property {string} name
 * @property {'held' | 'cooling' | 'shared' | 'free'} state
 * @property {string} [holder]
 * @property {number} [token]
 * @property {number} [ttl_ms]
 * @property {number} [remaining_ms]
 * @property {number} [lock_delay_ms]
 * @property {number} [cooling_since]
 * @property {number} [generation]
 * @property {string} [request_id]
 * @property {string} [value]
 * @property {string} [granted_at]
 * @property {string} [renewed_at]
 * @property {number} renewals
 * @property {number} waiters
 * @property {{holder: string, index: number, slots?: number}[]} [queue]
 * @property {{token: number, holder: string, how: string, index: number, at: string, why: string}} [last]
 * @property {number} [index]
 */

/**
 * @typedef {object} LeaseEvent
 * @property {number} index
 * @property {number} term
 * @property {string} at
 * @property {string} kind
 * @property {string} why
 * @property {string} [name]
 * @property {string} [register]
 * @property {string} [node]
 * @property {string} [holder]
 * @property {string} [request_id]
 * @property {number} [token]
 * @property {number} [place]
 * @property {string} [reason]
 * @property {string} [cause]
 * @property {number} [lock_delay_ms]
 * @property {boolean} [more]
 */

/**
 * @typedef {object} Register
 * @property {string} name
 * @property {string} value
 * @property {{index: number, token: number, verdict: string, at: string}[] | null} writes
 * @property {number} index
 */

/** @typedef {{code: string, detail: string, field?: string, index?: number}} Problem */

export {};
