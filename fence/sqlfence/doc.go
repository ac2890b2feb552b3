// Package sqlfence checks fencing tokens in a SQL database, inside the transaction that reads or
// writes the data. It uses database/sql and supports PostgreSQL 9.5 or newer and SQLite 3.35 or newer.
// The caller provides the driver.
//
// Read the documentation of package fence first, and then [Fence.Check] in fence.go. The main types
// are:
//
//   - [Fence] checks a token against the mark of a resource, which is the highest token that the
//     resource has seen. The marks are rows of a table that [Fence.CreateTable] defines.
//     [Fence.Read] makes the check for concurrent readers.
//   - [Items] lets workers claim the rows of a table as work items. Each claimed [Item] has its own
//     fencing counter, so this kind of work needs no lease.
//   - [Dialect] selects the database.
//
// # How the check works
//
//	transaction with token 33           row of the resource        transaction with token 34
//	BEGIN                               token 33                   BEGIN
//	Check 33: update and lock the row ─▶ 33 ≥ 33, locked
//	                                        │ ◀─────────────────── Check 34: waits for the lock
//	UPDATE report …                         │                        │
//	COMMIT ────────────────────────────▶ unlocked                    │
//	                                     34 ≥ 33, locked ──────────▶ │
//	BEGIN                                   │                      UPDATE report …
//	Check 33: waits for the lock ─────────▶ │ ◀─────────────────── COMMIT
//	  StaleError{33, 34} ◀───────────────── 33 < 34
//	ROLLBACK
//
// The check updates the row of the resource, so the row stays locked until the transaction ends. No
// other transaction can pass the check between this check and the commit, and the data and the mark
// are committed atomically. A SELECT of the token followed by a write would not give this
// guarantee.
//
// # Reads need the token too
//
// A new holder must check its token before it reads. Otherwise the former holder can still write
// after that read, and the new holder then overwrites the update. Only a commit stores the token, so
// commit a transaction that only reads, too, before using its result. docs/use/fencing.md has a recipe.
//
// # Isolation levels
//
// If another transaction has checked the same resource and is still open, the result depends on the
// database:
//
//   - PostgreSQL at READ COMMITTED waits for the other transaction to end, and then compares the
//     token with the committed mark. No retry is needed.
//   - PostgreSQL at REPEATABLE READ or SERIALIZABLE also waits. If the other transaction commits,
//     the check returns [ErrRetry] regardless of the tokens, because this transaction may have read
//     data that is now outdated.
//   - SQLite allows one writer at a time, and the check makes the transaction a writer. It waits
//     for up to busy_timeout and then returns [ErrRetry].
//
// With SQLite, set a busy_timeout and start these transactions as writers (BEGIN IMMEDIATE, which
// most drivers enable with _txlock=immediate). If a transaction starts as a reader and another
// transaction writes after its first read, its check fails immediately with [ErrRetry]. Make the
// check the first statement of the transaction.
//
// # A holder that is paused inside a transaction
//
// A paused holder keeps the row locked, so its successor has to wait. The data stays correct, but
// no writer makes progress. Therefore, limit how long a transaction may be idle. In PostgreSQL, set
// idle_in_transaction_session_timeout for the role or the connection; 5s is enough for a
// transaction that only writes. Also set tcp_user_timeout (PostgreSQL 12 or newer), because a holder
// that is paused while it receives a large result does not count as idle. SQLite has no such
// settings: a process that is paused while it is the writer blocks all other writers until it resumes
// or exits.
//
// # Errors
//
// [InTx] retries a transaction after [ErrRetry]. The caller's own statements and COMMIT can fail
// because of the same conflicts, and [Retryable] recognizes those errors too.
//
// SQLite can roll back a whole transaction when one statement fails, which also undoes the check.
// The following statements then commit one by one, without fencing. Return at the first error, or
// use [Dialect.Strict].
package sqlfence
