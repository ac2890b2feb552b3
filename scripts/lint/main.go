// Command lint enforces three kinds of project rules: which package may import which (arrows.go),
// where certain functions may be used (calls.go), and what the shell scripts must avoid in order to
// run on macOS (portable.go). It prints one line for each violation, and exits with code 1 if there
// are any.
//
//	go run ./scripts/lint [MODULE DIRECTORY]
//
// General-purpose linters cannot replace it. They see only the files for the current operating
// system, and they cannot distinguish a sleep inside a synctest bubble from a real sleep.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

func main() {
	dir := "."
	if len(os.Args) > 1 {
		dir = os.Args[1]
	}
	findings, goErr := lint(os.DirFS(dir))
	unportable, scriptErr := lintScripts(os.DirFS(dir))
	findings = slices.Concat(findings, unportable)
	err := errors.Join(goErr, scriptErr)
	for _, f := range findings {
		fmt.Println(f)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
	}
	if err != nil || len(findings) > 0 {
		os.Exit(1)
	}
}

// source is one parsed file of the module. Build constraints are ignored.
type source struct {
	path, pkg string // relative to the module; the root package is "main"
	test      bool
	fset      *token.FileSet
	tree      *ast.File
	imports   map[string]string // import paths by their local names
	findings  []string
}

func (s *source) found(at ast.Node, rule, format string, args ...any) {
	s.findings = append(s.findings, fmt.Sprintf("%s:%d: %s: ", s.path, s.fset.Position(at.Pos()).Line, rule)+fmt.Sprintf(format, args...))
}

// lint checks the files of a module and skips nested modules. It stops at the first syntax error.
func lint(module fs.FS) (findings []string, err error) {
	err = fs.WalkDir(module, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			_, err := fs.Stat(module, path.Join(name, "go.mod"))
			if isNested := name != "." && err == nil; isNested || isIgnored(name) {
				return fs.SkipDir
			}
			return nil
		case path.Ext(name) != ".go":
			return nil
		}
		s, err := parse(module, name)
		if err != nil {
			return err
		}
		s.checkImports()
		s.checkCalls()
		findings = append(findings, s.findings...)
		return nil
	})
	return findings, err
}

// isIgnored reports whether a directory contains no packages of this project.
func isIgnored(dir string) bool {
	base := path.Base(dir)
	isHidden := dir != "." && strings.ContainsAny(base[:1], "._")
	return isHidden || base == "testdata" || base == "node_modules"
}

func parse(module fs.FS, name string) (*source, error) {
	text, err := fs.ReadFile(module, name)
	if err != nil {
		return nil, err
	}
	s := &source{path: name, pkg: path.Dir(name), test: strings.HasSuffix(name, "_test.go"), fset: token.NewFileSet(), imports: make(map[string]string)}
	if s.pkg == "." {
		s.pkg = "main"
	}
	if s.tree, err = parser.ParseFile(s.fset, name, text, parser.SkipObjectResolution); err != nil {
		return nil, err
	}
	for _, spec := range s.tree.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		known := path.Base(imported) // correct for the standard library, which is all that calls.go needs
		if spec.Name != nil {
			known = spec.Name.Name
		}
		s.imports[known] = imported
	}
	return s, nil
}
