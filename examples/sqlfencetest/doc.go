// Package sqlfencetest tests leasehold/fence/sqlfence against real databases: an SQLite file, and a
// PostgreSQL server that the tests start in a temporary directory. The tests are in the examples
// module so that leasehold itself does not depend on a database driver. Start reading at
// stale_test.go.
package sqlfencetest
