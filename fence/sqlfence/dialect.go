package sqlfence

import (
	"fmt"
	"strings"
)

// Dialect says which SQL a database understands. Its zero value is none, so that
// it cannot be forgotten.
type Dialect int

// The databases that are known.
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

// validate tells of a Dialect that is none.
func (d Dialect) validate() error {
	if d != PostgreSQL && d != SQLite {
		return fmt.Errorf("sqlfence: %v is not a dialect; use PostgreSQL or SQLite", d)
	}
	return nil
}

// FenceTable returns the statement that creates the default table of marks, "fence", if it does
// not exist. Run it where the tables of the data are created. A mark must never be deleted while
// anyone may hold a token for its resource, because the next token would be accepted as the first.
//
// PostgreSQL resolves the name through each session's search_path. If the writers of a resource
// may have different paths, set [Fence.Table] and use [Fence.CreateTable] instead.
//
// If two PostgreSQL sessions create the table concurrently, one of them may get an error.
func (d Dialect) FenceTable() string {
	create := d.createMarks(defaultMarks)
	if d == SQLite {
		return create
	}
	// The default search_path begins with the role's own schema, and IF NOT EXISTS looks only
	// there. A new table in that schema would hide a shared table that the role was granted.
	// Any other schema at the front of the path was chosen deliberately, for example per tenant.
	return `DO $$ BEGIN
IF current_schema() = current_user AND has_table_privilege(to_regclass('` + defaultMarks + `'), 'UPDATE') THEN
  RETURN;
END IF;
` + create + `;
END $$`
}

// defaultMarks is the name of the table of marks unless [Fence.Table] is set.
const defaultMarks = "fence"

// createMarks returns the statement that creates a table of marks. The name is inserted as it is.
func (d Dialect) createMarks(table string) string {
	integer, instant := "bigint", "timestamptz"
	if d == SQLite {
		integer, instant = "integer", "text"
	}
	return fmt.Sprintf(`CREATE TABLE IF NOT EXISTS %s (
  resource   text PRIMARY KEY NOT NULL,
  token      %s NOT NULL CHECK (token >= 0), -- the highest that was accepted
  cluster_id text NOT NULL DEFAULT '',           -- that the token is from, '' if nobody said
  updated_at %s NOT NULL                -- for people to read, never compared
)`, table, integer, instant)
}

// arg is the place of an argument. SQLite takes $1 for a name, and counts names in
// the order in which they appear; ?1 is a number.
func (d Dialect) arg(n int) string {
	if d == SQLite {
		return fmt.Sprintf("?%d", n)
	}
	return fmt.Sprintf("$%d", n)
}

// now is the time for people to read.
func (d Dialect) now() string {
	if d == SQLite {
		return "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"
	}
	return "clock_timestamp()"
}

// quote makes an identifier of a name, which may have a schema before a dot. With most
// drivers SQLite takes a "name" that no column has for a string, and a condition on it is
// then true for every row; `name` is always a name.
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
