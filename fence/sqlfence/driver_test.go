package sqlfence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"testing"
)

// exchange is the driver's response to one call that a test expects.
type exchange struct {
	rows [][]driver.Value // the result of a query
	n    int64            // number of rows that a statement has changed
	err  error
	// cancel, if set, cancels the context of the statement with err as the cause.
	cancel context.CancelCauseFunc
}

// script is a fake driver that returns prepared responses in order, and records its calls. The tests
// against real databases are in examples/sqlfencetest.
type script struct {
	responses []exchange
	calls     []driverCall
}

type driverCall struct {
	query string // the SQL text, or BEGIN, COMMIT or ROLLBACK
	args  []driver.NamedValue
}

func (s *script) next(query string, args []driver.NamedValue) (exchange, error) {
	s.calls = append(s.calls, driverCall{query, args})
	if len(s.responses) == 0 {
		return exchange{}, errors.New("not in the script: " + query)
	}
	response := s.responses[0]
	s.responses = s.responses[1:]
	if response.cancel != nil {
		response.cancel(response.err)
	}
	return response, response.err
}

// play opens a database that follows a script.
func play(t *testing.T, responses ...exchange) (*sql.DB, *script) {
	s := &script{responses: responses}
	db := sql.OpenDB(connector{s})
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
		if len(s.responses) > 0 {
			t.Errorf("%d responses of the script were not used", len(s.responses))
		}
	})
	return db, s
}

type connector struct{ s *script }

func (c connector) Connect(context.Context) (driver.Conn, error) { return &conn{c.s}, nil }
func (c connector) Driver() driver.Driver                        { return nil }

type conn struct{ s *script }

var (
	_ driver.QueryerContext = (*conn)(nil)
	_ driver.ExecerContext  = (*conn)(nil)
	_ driver.ConnBeginTx    = (*conn)(nil)
	_ driver.Tx             = (*conn)(nil)
)

func (c *conn) Prepare(string) (driver.Stmt, error) { return nil, errors.New("not needed") }
func (c *conn) Close() error                        { return nil }
func (c *conn) Begin() (driver.Tx, error)           { return c, nil }

func (c *conn) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	_, err := c.s.next("BEGIN", nil)
	return c, err
}

func (c *conn) Commit() error {
	_, err := c.s.next("COMMIT", nil)
	return err
}

// Rollback is recorded, but does not consume a response of the script.
func (c *conn) Rollback() error {
	c.s.calls = append(c.s.calls, driverCall{query: "ROLLBACK"})
	return nil
}

func (c *conn) QueryContext(_ context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	response, err := c.s.next(query, args)
	if err != nil {
		return nil, err
	}
	return &rows{response.rows}, nil
}

func (c *conn) ExecContext(_ context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	response, err := c.s.next(query, args)
	return driver.RowsAffected(response.n), err
}

type rows struct{ left [][]driver.Value }

func (r *rows) Close() error { return nil }

func (r *rows) Columns() []string {
	if len(r.left) == 0 {
		return nil
	}
	return make([]string, len(r.left[0]))
}

func (r *rows) Next(row []driver.Value) error {
	if len(r.left) == 0 {
		return io.EOF
	}
	copy(row, r.left[0])
	r.left = r.left[1:]
	return nil
}
