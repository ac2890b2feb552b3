package main

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
)

// calls are functions that do harm in a part of the code, tests aside. To name one is
// enough, for a function that is stored can be called later.
var calls = []struct {
	rule      string
	functions *regexp.Regexp
	allowed   func(s *source) bool
	reason    string
}{
	{
		"clock", regexp.MustCompile(`^time\.(Now|Since|Until|After|AfterFunc|NewTimer|NewTicker|Tick|Sleep)$`),
		func(s *source) bool { return s.pkg != "lease" && s.pkg != "fsm" },
		"the state machine must not know the time: each node would see another one, and their states would part",
	},
	{
		"panic", regexp.MustCompile(`^panic$`),
		func(s *source) bool { return slices.Contains(mayPanic, s.path) },
		"a panic ends the node and all leases wait for an election; return an error, or add the file to mayPanic in scripts/lint/calls.go",
	},
	{
		"exit", regexp.MustCompile(`^os\.Exit$|^log\.(Fatal|Panic)`),
		isProgram, "only main and cli may end the process: elsewhere it would skip every deferred clean-up of the callers",
	},
	{
		"print", regexp.MustCompile(`^fmt\.Print(f|ln)?$`),
		isProgram, "only main and cli talk to the terminal: a library returns values and a server logs",
	},
}

// mayPanic are files that panic where it is the agreed way (http.ErrAbortHandler drops a
// connection), or for what cannot happen unless this code is wrong: a command that is none,
// an answer that is no JSON.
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

// function is what a node names: a function of a package, like time.Now, or a call of one
// that is built in. A local variable that hides a package would mislead it.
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

// checkSleeps looks for tests that wait for real time. In a bubble of testing/synctest
// sleeping takes none. Which function calls which is not followed, so in files with bubbles
// helpers and stored functions may sleep; the body of a test may not, nor that of a subtest
// or of a new goroutine.
func (s *source) checkSleeps() {
	bubbles := s.imports["synctest"] != ""
	runsHere := make(map[ast.Expr]bool) // function literals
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
				s.found(n, "sleep", "a test that waits for real time is slow, and fails on a busy machine; use testing/synctest, or wait for the event itself with a deadline")
			}
		}
		return true
	})
}
