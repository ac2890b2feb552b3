// Package oracle checks the safety properties of Raft (figure 3 of the paper) while a simulated
// cluster runs. Packages torture/sim and torture/internal/swarm both use it.
//
// It does not use the internals of a node, only what an outside observer could see:
//
//	node ──▶ disk      [Process.Watch]     every write of a term, an entry or a snapshot
//	  ├────▶ network   [Process.Dialed]    every Raft request, and its response
//	  └────▶ clients   [Process.Applied], [Process.Granted], [Process.Read]
//
// A violation is therefore reported at the first wrong message or write, which is usually long
// before a client could notice anything, and also in runs in which no client ever would.
//
// Start with oracle.go, which lists the oracles. All methods are safe for concurrent use.
package oracle
