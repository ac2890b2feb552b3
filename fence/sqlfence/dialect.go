package sqlfence

import (
	"fmt"
	"strings"
)

// Dialect selects the SQL syntax of a database. The zero value is invalid, so that a caller who
// forgets to set it gets an error.
type Dialect int

// The supported databases.
const (
	PostgreSQL Dialect = iota + 1
	SQLite
)

func (d Dialect) String() string {
	switch d {
	case PostgreSQL:
		return "PostgreSQL"
	case SQLite:
		return "SQLite"
	}
	return fmt.Sprintf("Dialect(%d)", int(d))
}

// validate returns an error unless d is a supported dialect.
func (d Dialect) validate() error {
	if d != PostgreSQL && d != SQLite {
		return fmt.Errorf("sqlfence: %v is not a dialect; use PostgreSQL or SQLite", d)
	}
	return nil
}

// FenceTable returns [Fence.CreateTable] for the default table of marks, which only SQLite has.
func (d Dialect) FenceTable() string { return Fence{Dialect: d}.CreateTable() }

// defaultMarks is the name of the table of marks if [Fence.Table] is empty. Do not change it:
// existing databases keep their marks in this table.
const defaultMarks = "fence"

// createMarks returns the statement that creates a table of marks. It does not quote the table
// name.
//
// Do not change the text of the statement, including its SQL comments. SQLite stores the text
// verbatim in the schema of the user's database, where migration tools may compare it.
func (d Dialect) createMarks(table string) string {
	integer, timestamp := "bigint", "timestamptz"
	if d == SQLite {
		integer, timestamp = "integer", "text"
	}
	return fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %s (
  resource   text PRIMARY KEY NOT NULL,
  token      %s NOT NULL CHECK (token >= 0), -- the highest that was accepted
  cluster_id text NOT NULL DEFAULT '',           -- that the token is from, '' if nobody said
  updated_at %s NOT NULL                -- for people to read, never compared
)`, table, integer, timestamp)
}

// arg returns the placeholder for the nth argument. SQLite needs ?1, because it treats $1 as a
// named parameter and numbers named parameters in order of appearance.
func (d Dialect) arg(n int) string {
	if d == SQLite {
		return fmt.Sprintf("?%d", n)
	}
	return fmt.Sprintf("$%d", n)
}

// displayTime returns a SQL expression for the current time. The value is only displayed, never compared.
func (d Dialect) displayTime() string {
	if d == SQLite {
		return "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"
	}
	return "clock_timestamp()"
}

// quote quotes an identifier, which may have the form "schema.name".
//
// SQLite needs backticks. With most drivers, it treats a double-quoted name that matches no column
// as a string literal, and a condition on a misspelled column could then be true for every row.
func (d Dialect) quote(name string) string {
	mark := `"`
	if d == SQLite {
		mark = "`"
	}
	parts := strings.Split(name, ".")
	for i, part := range parts {
		parts[i] = mark + strings.ReplaceAll(part, mark, mark+mark) + mark
	}
	return strings.Join(parts, ".")
}
