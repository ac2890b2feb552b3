// Package bench measures the throughput and latency of a cluster.
//
//	Run ──▶ workers ──┬─ each with one connection to the leader ──▶ Result
//	                  └─ or using package client, which batches their requests
//
// [Config] selects the kind of operation, and whether each worker has its own lease or all workers
// compete for one lease. A turn is one grant of such a shared lease. The load is a closed loop: a
// worker starts an operation when its previous operation has finished.
//
// Start reading at [Run] in run.go.
package bench
