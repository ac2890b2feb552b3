package sqlfencetest

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/driver"

	"leasehold/fence/sqlfence"
)

// database is a new, empty database for one test.
type database struct {
	*sql.DB
	dialect sqlfence.Dialect
}

// onEach runs a test on SQLite and on PostgreSQL.
func onEach(t *testing.T, test func(t *testing.T, db database)) {
	t.Run("SQLite", func(t *testing.T) { test(t, sqlite(t)) })
	t.Run("PostgreSQL", func(t *testing.T) { test(t, postgres(t)) })
}

// sqlite opens a new SQLite file. Transactions take the write lock when they begin, and wait for each
// other. Fsync is off, because no test simulates a power failure.
func sqlite(t *testing.T) database {
	return openSQLite(t, "_txlock=immediate&_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)")
}

func openSQLite(t *testing.T, options string) database {
	t.Helper()
	db, err := driver.Open("file:"+filepath.Join(t.TempDir(), "test.db")+"?"+options, takeNamesForStrings)
	return prepared(t, sqlfence.SQLite, db, err)
}

// takeNamesForStrings makes SQLite treat an unknown double-quoted name as a string literal. The most
// common drivers behave that way by default, but this driver does not.
func takeNamesForStrings(c *sqlite3.Conn) error {
	_, err1 := c.Config(sqlite3.DBCONFIG_DQS_DML, true)
	_, err2 := c.Config(sqlite3.DBCONFIG_DQS_DDL, true)
	return errors.Join(err1, err2)
}

// postgres creates a database in the server that the tests share.
func postgres(t *testing.T) database {
	server := startedPostgres(t)
	name := fmt.Sprintf("test%d", server.databases.Add(1))
	open := func(name string) database {
		db, err := sql.Open("pgx", server.dsn(name))
		return prepared(t, sqlfence.PostgreSQL, db, err)
	}
	open("postgres").mustExec(t, "CREATE DATABASE "+name)
	return open(name)
}

// prepared wraps the results of opening a database, and closes the database when the test ends.
func prepared(t *testing.T, d sqlfence.Dialect, db *sql.DB, err error) database {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxIdleConns(writers)
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return database{db, d}
}

// marks returns a Fence for the table "fence". On SQLite, that table is the default.
func (db database) marks(clusterID string) sqlfence.Fence {
	f := sqlfence.Fence{Dialect: db.dialect, ClusterID: clusterID}
	if db.dialect == sqlfence.PostgreSQL {
		f.Table = "public.fence"
	}
	return f
}

func (db database) mustExec(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := db.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%v, in\n%s", err, statement)
		}
	}
}

// number runs a query that returns one number.
func (db database) number(t *testing.T, query string) (n int) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), query).Scan(&n); err != nil {
		t.Fatalf("%v, in\n%s", err, query)
	}
	return n
}
