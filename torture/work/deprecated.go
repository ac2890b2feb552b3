package work

// Player is one client of the cluster.
//
// Deprecated: Use [Worker].
type Player = Worker
