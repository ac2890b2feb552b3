package sqlfence

import (
	"fmt"
	"strings"
)

// ItemColumns returns the statements that make the rows of a table into items: four
// columns and an index, one statement each.
func (d Dialect) ItemColumns(table, key string) []string {
	integer, instant, index, on := "bigint", "timestamptz", "", table
	if d == SQLite {
		integer, instant = "integer", "integer" // milliseconds since 1970
		// It wants a name for the index, and the schema before that one alone.
		index, on = d.quote(table+"_open"), table[strings.LastIndex(table, ".")+1:]
	}
	alter := "ALTER TABLE " + d.quote(table) + " ADD COLUMN "
	return []string{
		alter + "owner text NOT NULL DEFAULT ''",
		alter + "lease_until " + instant, // null: not claimed
		alter + "fence " + integer + " NOT NULL DEFAULT 0",
		alter + "done_at " + instant, // null: not completed
		// So that a claim need not read what was completed long ago.
		fmt.Sprintf("CREATE INDEX %s ON %s (%s) WHERE done_at IS NULL", index, d.quote(on), d.quote(key)),
	}
}

// instant is the present time in columns that are compared. Of the clocks of
// PostgreSQL it is the one that stands still within a statement and moves between
// those of a transaction: now() is the time at which the transaction began.
func (d Dialect) instant() string {
	if d == SQLite {
		return "CAST((julianday('now') - 2440587.5) * 86400000 AS integer)"
	}
	return "statement_timestamp()"
}

// after is the time as many milliseconds from now as an argument says.
func (d Dialect) after(arg int) string {
	if d == SQLite {
		return d.instant() + " + " + d.arg(arg)
	}
	return fmt.Sprintf("%s + CAST(%s AS bigint) * interval '1 millisecond'", d.instant(), d.arg(arg))
}

// over is the latest end of a claim that is over. SQLite cuts off parts of a millisecond, also when
// the end is set, so there a claim is over 2 ms later.
func (d Dialect) over() string {
	if d == SQLite {
		return d.instant() + " - 2"
	}
	return d.instant()
}

// claim: the arguments are owner, milliseconds, limit and, with RandomFences, the first fence.
//
// PostgreSQL passes over rows that another claim or completion has locked, so
// claims do not wait for each other. The rows are chosen in a WITH, which runs once;
// a subquery of the condition may run again for each row, and claim more than
// the limit. SQLite has one writer at a time, so there is nothing to pass over.
func (t Items[K]) claim() string {
	d, key, table := t.Dialect, t.Dialect.quote(t.Key), t.Dialect.quote(t.Table)
	due := fmt.Sprintf(`SELECT %[1]s FROM %[2]s
  WHERE done_at IS NULL AND (lease_until IS NULL OR lease_until <= %[3]s)
  ORDER BY %[1]s LIMIT %[4]s`, key, table, d.over(), d.arg(3))
	next := "item.fence + 1"
	if t.RandomFences {
		next = fmt.Sprintf("CASE WHEN item.fence < %d THEN CAST(%s AS bigint) ELSE %s END", minRandomFence, d.arg(4), next)
	}
	set := fmt.Sprintf("owner = %s, lease_until = %s, fence = %s", d.arg(1), d.after(2), next)
	if d == SQLite {
		return fmt.Sprintf(`UPDATE %[2]s AS item SET %[4]s
WHERE %[1]s IN (%[3]s)
RETURNING %[1]s, fence`, key, table, due, set)
	}
	return fmt.Sprintf(`WITH due AS (%[3]s FOR UPDATE SKIP LOCKED)
UPDATE %[2]s AS item SET %[4]s
FROM due WHERE item.%[1]s = due.%[1]s
RETURNING item.%[1]s, item.fence`, key, table, due, set)
}

// set: the first arguments are key, fence and owner; a null owner matches any. A row that was
// given back is not claimed by anybody.
func (t Items[K]) set(change string) string {
	d := t.Dialect
	return fmt.Sprintf(`UPDATE %s SET %s
WHERE %s = %s AND fence = %s AND owner = COALESCE(%s, owner) AND done_at IS NULL AND lease_until IS NOT NULL`,
		d.quote(t.Table), change, d.quote(t.Key), d.arg(1), d.arg(2), d.arg(3))
}

// selectState: the argument is the key.
func (t Items[K]) selectState() string {
	return fmt.Sprintf("SELECT fence, owner, done_at IS NOT NULL FROM %s WHERE %s = %s",
		t.Dialect.quote(t.Table), t.Dialect.quote(t.Key), t.Dialect.arg(1))
}
