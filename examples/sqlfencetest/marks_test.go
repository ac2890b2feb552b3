package sqlfencetest

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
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

// schemasIn runs the query that a refusal advises, and returns the schemas that the query finds.
func schemasIn(t *testing.T, db database, refusal error) []string {
	t.Helper()
	parts := strings.Split(fmt.Sprint(refusal), "`")
	if len(parts) != 3 || !strings.Contains(parts[0], "Fence.Table") {
		t.Fatalf("got the error %v, want a refusal that names Fence.Table and a query", refusal)
	}
	var schemas string
	query := `SELECT coalesce(string_agg(schemaname, ' ' ORDER BY schemaname), '') FROM (` + parts[1] + `) AS found`
	if err := db.QueryRowContext(t.Context(), query).Scan(&schemas); err != nil {
		t.Fatalf("%v, in\n%s", err, query)
	}
	return strings.Fields(schemas)
}

// Each entry point refuses the name. None creates a table, which could hide the shared table from the role.
func TestFence_TableWithoutSchema_IsRefusedOnPostgreSQL(t *testing.T) {
	db, ctx := postgres(t), t.Context()
	role := newRole(t, db)
	db.mustExec(t, db.marks("").CreateTable(), sqlfence.Fence{Dialect: db.dialect, Table: "public.bob's marks"}.CreateTable())
	asRole := func(do func(*sql.Tx) error) error {
		return sqlfence.InTx(ctx, db.DB, nil, func(tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, `SET LOCAL ROLE `+role); err != nil {
				t.Fatal(err)
			}
			return do(tx)
		})
	}
	run := func(statement string) error {
		return asRole(func(tx *sql.Tx) error { _, err := tx.ExecContext(ctx, statement); return err })
	}
	refusals := map[string]error{
		"FenceTable": run(db.dialect.FenceTable()),
		"Check":      asRole(func(tx *sql.Tx) error { return sqlfence.Check(ctx, tx, db.dialect, "a", 7) }),
	}
	for _, table := range []string{"", "fence", "bob's marks"} {
		marks := sqlfence.Fence{Dialect: db.dialect, Table: table}
		refusals["Fence.CreateTable "+table] = run(marks.CreateTable())
		refusals["Fence.Check "+table] = asRole(func(tx *sql.Tx) error { return marks.Check(ctx, tx, "a", 7) })
		refusals["Fence.Read "+table] = marks.Read(ctx, db.DB, "a", 7, func(*sql.Tx) error { return nil })
	}
	for name, err := range refusals {
		t.Run(name, func(t *testing.T) {
			if got := schemasIn(t, db, err); !slices.Equal(got, []string{"public"}) {
				t.Errorf("the advised query found the schemas %q, want only public", got)
			}
		})
	}
}

// Two roles have each stored marks in their own schema. After the refusal's advice, both roles are
// fenced by the marks of both tables.
func TestFence_RolesWithOwnTables_KeepTheirMarksAfterTheAdvice(t *testing.T) {
	db := postgres(t)
	roles := []string{newRole(t, db), newRole(t, db)}
	slices.Sort(roles)
	green, blue := roles[0], roles[1]
	for role, rows := range map[string]string{
		green: `('report', 20, '', now()), ('green', 34, '', now())`,
		blue:  `('report', 34, '', now()), ('green', 20, '', now()), ('blue', 34, '', now())`,
	} {
		own := sqlfence.Fence{Dialect: db.dialect, Table: role + ".fence"}
		db.mustExec(t, `SET LOCAL ROLE `+role+`; `+own.CreateTable()+`; INSERT INTO fence VALUES `+rows)
	}
	refusal := startAndCheck(t, db, "ROLE "+green, sqlfence.Fence{Dialect: db.dialect}, 33)
	if got := schemasIn(t, db, refusal); !slices.Equal(got, roles) {
		t.Fatalf("the advised query found the schemas %q, want %q", got, roles)
	}
	db.mustExec(t, strings.NewReplacer("green", green, "blue", blue).Replace(`
INSERT INTO green.fence AS mark SELECT * FROM blue.fence ON CONFLICT (resource) DO UPDATE
SET token = greatest(mark.token, excluded.token), cluster_id = greatest(mark.cluster_id, excluded.cluster_id);
DROP TABLE blue.fence;
GRANT USAGE ON SCHEMA green TO blue;
GRANT SELECT, INSERT, UPDATE ON green.fence TO blue;`))
	marks := sqlfence.Fence{Dialect: db.dialect, Table: green + ".fence"}
	for _, role := range roles {
		for _, resource := range []string{"report", "green", "blue"} {
			for token, want := range map[uint64]error{33: fence.ErrStale, 34: nil} {
				err := sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
					if _, err := tx.ExecContext(t.Context(), `SET LOCAL ROLE `+role); err != nil {
						return err
					}
					return marks.Check(t.Context(), tx, resource, token)
				})
				if !errors.Is(err, want) {
					t.Errorf("%s checked token %d for %q and got %v, want %v", role, token, resource, err, want)
				}
			}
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
