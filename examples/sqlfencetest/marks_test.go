package sqlfencetest

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// newRole creates a role with a schema of the same name. All databases of a server share their
// roles, so the name is made unique.
func newRole(t *testing.T, db database) string {
	role := fmt.Sprint("role", startedPostgres(t).databases.Add(1))
	db.mustExec(t, `CREATE ROLE `+role, `CREATE SCHEMA AUTHORIZATION `+role, `GRANT CREATE ON SCHEMA public TO `+role)
	return role
}

// startAndCheck acts as a program that creates its table of marks and checks a token, in a session
// with the given setting.
func startAndCheck(t *testing.T, db database, setting string, marks sqlfence.Fence, token uint64) error {
	return sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
		for _, statement := range []string{`SET LOCAL ` + setting, marks.CreateTable()} {
			if _, err := tx.ExecContext(t.Context(), statement); err != nil {
				return err
			}
		}
		return marks.Check(t.Context(), tx, "report", token)
	})
}

func TestFenceTable_RolesWithOwnSchemas_ShareTheGrantedTable(t *testing.T) {
	db := postgres(t)
	green, blue, marks := newRole(t, db), newRole(t, db), sqlfence.Fence{Dialect: db.dialect}
	db.mustExec(t, db.dialect.FenceTable(), `GRANT ALL ON fence TO `+green+`, `+blue)
	if err := startAndCheck(t, db, "ROLE "+green, marks, 34); err != nil {
		t.Fatal(err)
	}
	if err := startAndCheck(t, db, "ROLE "+blue, marks, 33); !errors.Is(err, fence.ErrStale) {
		t.Errorf("token 33 after token 34: %v, want ErrStale", err)
	}
}

func TestFenceTable_Tenants_KeepSeparateTables(t *testing.T) {
	db := postgres(t)
	marks := sqlfence.Fence{Dialect: db.dialect}
	db.mustExec(t, `CREATE SCHEMA tenant`)
	for i, setting := range []string{
		"ROLE " + newRole(t, db), // before there is a shared table
		"search_path = public",
		"search_path = tenant, public",
		"ROLE " + newRole(t, db), // without access to the shared table
	} {
		if err := startAndCheck(t, db, setting, marks, uint64(9-i)); err != nil {
			t.Errorf("with %s: %v", setting, err)
		}
	}
}

func TestFence_QualifiedTable_IgnoresTheSearchPath(t *testing.T) {
	db := postgres(t)
	marks := sqlfence.Fence{Dialect: db.dialect, Table: "public.fence"}
	db.mustExec(t, `CREATE SCHEMA green`, `CREATE SCHEMA blue`, sqlfence.Fence{Dialect: db.dialect, Table: "blue.fence"}.CreateTable())
	if err := startAndCheck(t, db, "search_path = green", marks, 34); err != nil {
		t.Fatal(err)
	}
	if err := startAndCheck(t, db, "search_path = blue", marks, 33); !errors.Is(err, fence.ErrStale) {
		t.Errorf("token 33 after token 34: %v, want ErrStale", err)
	}
}

func TestFence_Table_MayHaveAnyName(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		schema := map[sqlfence.Dialect]string{sqlfence.SQLite: "main.", sqlfence.PostgreSQL: "public."}[db.dialect]
		marks := sqlfence.Fence{Dialect: db.dialect, Table: schema + "the \"marks\" of `a` $1 %s"}
		db.mustExec(t, marks.CreateTable(), marks.CreateTable())
		check := func(token uint64) error {
			return sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error { return marks.Check(t.Context(), tx, "a", token) })
		}
		if err := check(34); err != nil {
			t.Fatal(err)
		}
		if stale, ok := errors.AsType[*fence.StaleError](check(33)); !ok || stale.Highest != 34 {
			t.Errorf("token 33 after token 34: %v", stale)
		}
	})
}
