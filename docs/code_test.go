// Package docs_test checks the manual: its links, its code, its excerpts and its commands.
package docs_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// pages lists the pages whose Go blocks are compiled, with declarations of the names that those
// blocks use without declaring them.
var pages = map[string]string{
	"use/go-client.md": `
		import ("context"; "leasehold/client")
		var (ctx context.Context; c *client.Client; l *client.Lease; result any)
		func save(any)
		func serve(context.Context, uint64) error`,
	"use/fencing.md": `
		import ("context"; "database/sql"; "leasehold/fence"; "net/http"; "leasehold/httpapi/wire")
		var (ctx context.Context; db *sql.DB; mux *http.ServeMux; grant wire.Grant; dataDir, value string; day any; token uint64)
		var (guard *fence.Guard; getDocument, putDocument http.Handler)
		func revise(string) string
		func work(int64) string
		func save(*sql.Tx, string) error`,
}

// imported are the packages that a block may use without an import.
var imported = []string{
	"context", "crypto/tls", "crypto/x509", "database/sql", "errors", "log", "net/http", "os", "os/signal", "path/filepath", "syscall", "testing", "testing/synctest", "time",
	"leasehold/client", "leasehold/client/clienttest", "leasehold/examples/nodes", "leasehold/fence", "leasehold/fence/sqlfence", "leasehold/httpapi/wire",
}

var block = regexp.MustCompile("(?ms)^```go\n(.*?)^```")

func TestPages_CodeCompiles(t *testing.T) {
	c, err := newCompiler()
	if err != nil {
		t.Fatal(err)
	}
	for page, text := range texts(t, ".md") {
		if _, known := pages[strings.TrimPrefix(filepath.ToSlash(page), "../docs/")]; !known && !quotesCode(page) && strings.Contains(text, "```go") {
			t.Errorf("%s has Go code, so add it to the variable pages", page)
		}
	}
	for page, assumed := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		blocks := block.FindAllSubmatchIndex(text, -1)
		if len(blocks) == 0 || len(blocks) != strings.Count(string(text), "```go") {
			t.Errorf("%s: found %d Go blocks, want at least one, and one for each opening fence", page, len(blocks))
		}
		for _, b := range blocks {
			if err := c.check(string(text[b[2]:b[3]]), assumed); err != nil {
				t.Errorf("%s:%d: %v", page, strings.Count(string(text[:b[2]]), "\n"), err)
			}
		}
	}
}

// The package comment of clienttest shows the test that the package runs.
func TestClienttest_CommentShowsItsExample(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	_, example, _ := strings.Cut(read("../client/clienttest/example_test.go"), "\n\n") // without the package clause
	if !strings.Contains(example, "func Test") {
		t.Fatal("example_test.go contains no test")
	}
	comment := regexp.MustCompile(`(?m)^//\t?`).ReplaceAllString(read("../client/clienttest/doc.go"), "")
	if !strings.Contains(comment, example) {
		t.Error("client/clienttest/doc.go differs from example_test.go")
	}
}

// The compiler that checks the pages must reject code with mistakes.
func TestPages_MistakesAreFound(t *testing.T) {
	c, err := newCompiler()
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []string{
		"l.Nosuch()",
		"nosuch(l)",
		"l, err := c.Acquire(ctx, 7, client.AcquireOptions{})",
		"client.AcquireOptions{Nosuch: 1}",
		"if l.State() == 7.5 {",
		"func f() int { }",
		"func f() { unused := 1 }",
		"err := l.Release()",
		"package p\nimport \"time\"",
	} {
		if err := c.check(wrong, pages["use/go-client.md"]); err == nil {
			t.Errorf("the check accepted invalid code: %s", wrong)
		}
	}
	if err := c.check("defer l.Release()", pages["use/go-client.md"]); err != nil {
		t.Error(err)
	}
}

// compiler type-checks the Go blocks of the manual against the packages that they may use.
type compiler struct {
	files    *token.FileSet
	packages types.Importer
}

// newCompiler gets the export data of the imported packages from the go command. It runs the command
// in the examples module, which depends on all of these packages.
var newCompiler = sync.OnceValues(func() (*compiler, error) {
	list := exec.Command("go", append([]string{"-C", "../examples", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, imported...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, err
	}
	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[name] = file
	}
	files := token.NewFileSet()
	return &compiler{files, importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) {
		if exports[path] == "" {
			return nil, fmt.Errorf("package %s is not known here", path)
		}
		return os.Open(exports[path])
	})}, nil
})

// check compiles a block: a file, declarations, or statements of a function.
func (c *compiler) check(code, assumed string) error {
	code = strings.ReplaceAll(code, "\n…\n", "\n\n") // the ellipsis stands for omitted lines
	if strings.HasPrefix(code, "package ") {
		return c.types(code)
	}
	file, err := parser.ParseFile(c.files, "block", "package p;"+code, 0)
	if err != nil { // the block consists of statements
		code = "func _() error {" + code + "\nreturn nil }"
		file, err = parser.ParseFile(c.files, "block", "package p;"+code, 0)
	}
	if err != nil {
		return err
	}
	return c.types("package p\n"+assumed, "package p;"+imports(file)+code)
}

// imports returns import declarations for the packages that a block uses without importing them.
func imports(file *ast.File) (text string) {
	for _, name := range imported {
		if slices.ContainsFunc(file.Unresolved, func(id *ast.Ident) bool { return id.Name == path.Base(name) }) {
			text += fmt.Sprintf("import %q;", name)
		}
	}
	return text
}

// types type-checks texts as the files of one package, and returns the first error.
func (c *compiler) types(texts ...string) error {
	var files []*ast.File
	for _, text := range texts {
		file, err := parser.ParseFile(c.files, "block", text, 0)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	config := types.Config{Importer: c.packages}
	_, err := config.Check("p", c.files, files, nil)
	return err
}
