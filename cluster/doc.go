// Package cluster runs one node of a leasehold cluster: it joins the state
// machine to Raft, leads when it is elected, and answers reads.
//
//	requests ──▶ Node ──propose──▶ Raft ──committed──▶ fsm.Machine
//	              │                  │                     │
//	              │            leadership loop             │ every result
//	              │                  ▼                     ▼
//	              └──confirm──▶ leadership ◀────────── keeper
//	                   │        (one term)        (lease clock, deadlines)
//	                   ▼
//	                 peers ── "what is your term?" ──▶ the other nodes
//
// Five nouns: a [Node] is one process of the cluster; a proposal is a command on its way through
// Raft; a leadership is what exists only while this node leads, one for each term; its keeper
// (package expiry) proposes what falls due; peers are the other nodes as seen from here.
//
// Where to read, in this order:
//
//	a write       write.go, renew.go ─▶ leadership.go (serve) ─▶ propose.go ─▶ submit.go
//	              ─▶ Raft, whose workarounds are in internal/raftfix
//	an acquire    acquire.go; the rest is that of a write
//	that waits    acquire.go ─▶ expiry/conn.go, expiry/wait.go, expiry/takeover.go
//	an expiry     leadership.go (observe) ─▶ expiry/keeper.go ─▶ expiry/propose.go
//	              ─▶ leadership.go (propose) ─▶ propose.go
//	a read        read.go ─▶ readindex.go ─▶ link.go (runLink)
//	start, stop   open.go, identity.go, stop.go, transfer.go
//	members       membership.go (the states), member.go, bootstrap.go, join.go, admission.go,
//	              change.go, promote.go, memberlist.go (what users see of them)
//	a failover    fastfailover.go after a crash, else Raft's timers; then leadership.go
//	stepping down transfer.go; watchdog.go ─▶ divergence.go, reachability.go, stall.go
//	a backup      backup.go, restore.go, life.go
//
// # Time
//
// Only the leader keeps time, on the lease clock (expiry/clock.go), and it only makes
// proposals: a grant ends when an Expire entry is applied, never because a clock says so.
//
// # Outcomes of a request
//
// An [Outcome], or one of the errors in errors.go. Raft's ErrNotLeader means that nothing
// happened, and its ErrLeadershipLost means that the entry may still be committed by the next
// leader; propose.go is the one place that tells these apart.
package cluster
