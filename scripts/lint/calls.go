package main

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// calls lists the functions that are forbidden in parts of the code. Tests are exempt. Any reference
// to such a function is a violation, because a stored function can be called later.
var calls = []struct {
	rule      string
	functions *regexp.Regexp
	allowed   func(s *source) bool
	reason    string
}{
	{
		"clock", regexp.MustCompile(`^time\.(Now|Since|Until|After|AfterFunc|NewTimer|NewTicker|Tick|Sleep)$`),
		func(s *source) bool { return s.pkg != "lease" && s.pkg != "fsm" },
		"the state machine must not read the clock: each node would see a different time, and their states would diverge",
	},
	{
		"panic", regexp.MustCompile(`^panic$`),
		func(s *source) bool { return slices.Contains(mayPanic, s.path) },
		"a panic crashes the node, and all leases then wait for an election; return an error, or add the file to mayPanic in scripts/lint/calls.go",
	},
	{
		"exit", regexp.MustCompile(`^os\.Exit$|^log\.(Fatal|Panic)`),
		isProgram, "only main and cli may exit the process, because exiting skips the deferred calls of all callers; return an error",
	},
	{
		"print", regexp.MustCompile(`^fmt\.Print(f|ln)?$`),
		isProgram, "only main and cli may print to the terminal; return a value or write to the log",
	},
	{
		"escape", regexp.MustCompile(`^fmt\.Fprint(f|ln)?$`),
		func(s *source) bool { return s.pkg != "cli" },
		"a line break in text from a file or a server would forge a line of output; use plain.Fprintf",
	},
	{
		"cause", regexp.MustCompile(`^errors\.(Is|As)$`),
		func(s *source) bool { return s.pkg != "client" || slices.Contains(mayMatchCause, s.path) },
		"this function also matches the cause of the caller's context, which says nothing about the call; see client/cause.go",
	},
}

// mayPanic lists the files that may panic, either by convention (http.ErrAbortHandler drops a
// connection) or on a programming error, such as an unknown command type or a response that cannot
// be encoded as JSON.
var mayPanic = []string{
	"fence/middleware.go", "fsm/command.go",
	"httpapi/response.go", "httpapi/lab.go", "httpapi/problem.go", "httpapi/routes.go", "httpapi/stream.go",
}

// mayMatchCause lists the files of the Go client that are meant to examine the errors of its caller.
var mayMatchCause = []string{"client/cause.go", "client/elect.go"}

// maySleep lists the test files that may sleep in real time, because real processes cannot use the
// virtual time of testing/synctest.
var maySleep = []string{
	"cli/delay_linux_test.go", // the length of a pause and the moment of a signal are inputs of the tests
}

func isProgram(s *source) bool { return s.tree.Name.Name == "main" || s.pkg == "cli" }

func (s *source) checkCalls() {
	if s.test {
		s.checkSleeps()
		return
	}
	ast.Inspect(s.tree, func(n ast.Node) bool {
		for _, c := range calls {
			if name := s.function(n); c.functions.MatchString(name) && !c.allowed(s) {
				s.found(n, c.rule, "%s: %s", name, c.reason)
			}
		}
		return true
	})
}

// function returns the name of the function that a syntax node refers to: a qualified name such as
// time.Now, or the name in an unqualified call such as panic(x). It has no type information, so it
// mistakes a local variable that shadows a package for that package.
func (s *source) function(n ast.Node) string {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		if x, ok := n.X.(*ast.Ident); ok && s.imports[x.Name] != "" {
			return s.imports[x.Name] + "." + n.Sel.Name
		}
	case *ast.CallExpr:
		if f, ok := n.Fun.(*ast.Ident); ok {
			return f.Name
		}
	}
	return ""
}

// checkSleeps reports tests that sleep in real time, with time.Sleep or with the statement
// <-time.After(d). Sleeping is allowed in a testing/synctest bubble, where time is virtual. The
// check does not follow calls, so in a file that imports synctest it assumes that helpers and stored
// functions run in a bubble. It still checks the body of each test, and the subtests and goroutines
// that the body starts directly.
func (s *source) checkSleeps() {
	if slices.Contains(maySleep, s.path) {
		return
	}
	const reason = "a test that sleeps in real time is slow and fails on a busy machine; use testing/synctest, or wait for the event itself with a deadline"
	bubbles := s.imports["synctest"] != ""
	runsHere := make(map[ast.Expr]bool) // function literals that run outside a bubble
	inSelect := make(map[ast.Stmt]bool) // in a select, time.After is a deadline and not a sleep
	ast.Inspect(s.tree, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return !bubbles || strings.HasPrefix(n.Name.Name, "Test") || strings.HasPrefix(n.Name.Name, "Benchmark")
		case *ast.CallExpr:
			runsHere[n.Fun] = true
			if f, ok := n.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "Run" {
				for _, subtest := range n.Args {
					runsHere[subtest] = true
				}
			}
		case *ast.FuncLit:
			return !bubbles || runsHere[n]
		case *ast.SelectorExpr:
			if s.function(n) == "time.Sleep" {
				s.found(n, "sleep", reason)
			}
		case *ast.CommClause:
			inSelect[n.Comm] = true
		case *ast.ExprStmt:
			if !inSelect[n] && s.receivesFromAfter(n.X) {
				s.found(n, "sleep", reason)
			}
		}
		return true
	})
}

// receivesFromAfter reports whether an expression has the form <-time.After(d).
func (s *source) receivesFromAfter(e ast.Expr) bool {
	receive, ok := e.(*ast.UnaryExpr)
	if !ok || receive.Op != token.ARROW {
		return false
	}
	call, ok := receive.X.(*ast.CallExpr)
	return ok && s.function(call.Fun) == "time.After"
}
