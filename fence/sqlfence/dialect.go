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

// FenceTable returns the statement that creates the default table of marks, "fence", if it does not
// exist. Run it together with the statements that create your own tables, for example in a
// migration. A mark must never be deleted while anyone may hold a token for its resource, because
// the next token would be accepted as the first.
//
// PostgreSQL resolves the name through each session's search_path, which by default begins with the
// schema of the session's role. If the role can already update a shared table, the statement creates
// no second table in the role's schema. A duplicate can still arise if the shared table does not
// exist yet, or if the paths differ in other ways. So if the writers of a resource may have
// different paths, set [Fence.Table] and use [Fence.CreateTable] instead.
//
// If two PostgreSQL sessions create the table concurrently, one of them may get an error.
func (d Dialect) FenceTable() string {
	create := d.createMarks(defaultMarks)
	if d == SQLite {
		return create
	}
	// The default search_path begins with the role's own schema, and IF NOT EXISTS checks only that
	// schema. A new table there would hide a shared table that the role has access to. If the path
	// begins with any other schema, that was a deliberate choice, for example one schema per
	// tenant.
	return `DO $$ BEGIN
IF current_schema() = current_user AND has_table_privilege(to_regclass('` + defaultMarks + `'), 'UPDATE') THEN
  RETURN;
END IF;
` + create + `;
END $$`
}

// defaultMarks is the name of the table of marks unless [Fence.Table] is set. Do not change it:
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
