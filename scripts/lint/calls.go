package main

import (
	"go/ast"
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
}

// mayPanic lists the files that may panic, either by convention (http.ErrAbortHandler drops a
// connection) or on a programming error, such as an unknown command type or a response that cannot
// be encoded as JSON.
var mayPanic = []string{
	"fence/middleware.go", "fsm/command.go",
	"httpapi/response.go", "httpapi/events.go", "httpapi/lab.go", "httpapi/problem.go", "httpapi/routes.go", "httpapi/stream.go",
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

// checkSleeps reports tests that sleep in real time. Sleeping is allowed in a testing/synctest
// bubble, where time is virtual. The check does not follow calls, so in a file that imports synctest
// it assumes that helpers and stored functions run in a bubble. It still checks the body of each
// test, and the subtests and goroutines that the body starts directly.
func (s *source) checkSleeps() {
	bubbles := s.imports["synctest"] != ""
	runsHere := make(map[ast.Expr]bool) // function literals that run outside a bubble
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
				s.found(n, "sleep", "a test that sleeps in real time is slow and fails on a busy machine; use testing/synctest, or wait for the event itself with a deadline")
			}
		}
		return true
	})
}
