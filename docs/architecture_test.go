package docs_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	inCode     = regexp.MustCompile("`([^`\n]+)`")
	sourceFile = regexp.MustCompile(`^\w[\w./-]*\.go$`)
	otherFile  = regexp.MustCompile(`\.(bin|db|json|jsonl|md|sh|txt|wal|yaml)$`)
	slashPath  = regexp.MustCompile(`^(\w+)/[\w./-]*$`)
	// goName matches pkg.Name, Type.member and pkg.Type.member. It does not match an expression that
	// starts with a variable of one letter, such as r.missing.
	goName = regexp.MustCompile(`^([A-Za-z]\w+)(\.[A-Za-z]\w*){1,2}$`)
)

// The pages that explain the code name only files, directories and Go declarations that exist.
func TestArchitecture_NamesExist(t *testing.T) {
	code, checked := readCodeIndex(t), 0
	for page, text := range texts(t, ".md") {
		if !quotesCode(page) && page != filepath.Join("..", "docs", "develop", "architecture.md") {
			continue
		}
		for _, word := range inCode.FindAllStringSubmatch(fences.ReplaceAllString(text, ""), -1) {
			isName, exists := code.find(word[1])
			if isName {
				checked++
			}
			if isName && !exists {
				t.Errorf("%s: %s does not exist", page, word[1])
			}
		}
	}
	if checked < 50 {
		t.Errorf("only %d names were checked, want at least 50", checked)
	}
}

func TestArchitecture_MistakesAreFound(t *testing.T) {
	code := readCodeIndex(t)
	for _, right := range []string{
		"lease/apply.go", "apply.go", "raftfix/send.go", "lease/testdata", "lease.Table", "lease.ErrHeld",
		"Acquire.apply", "Table.Hash()", "Grant.Token", "lease.Table.Apply", "Disk.Open", "raft.FSM", "Raft.VerifyLeader",
	} {
		if isName, exists := code.find(right); !isName || !exists {
			t.Errorf("%s was not found", right)
		}
	}
	for _, wrong := range []string{
		"lease/nosuch.go", "leases/apply.go", "pply.go", "lease/nosuch", "lease/testdata/nosuch.txt", "lease.Nosuch",
		"Acquire.nosuch", "Nosuch.apply", "nosuch.apply", "fsm.Table.Apply", "raft.Nosuch",
	} {
		if isName, exists := code.find(wrong); !isName || exists {
			t.Errorf("%s was accepted", wrong)
		}
	}
	for _, other := range []string{
		"ttl_ms", "--log-store", "make test", "bin/leasehold", "/v1/renew", "node.json", "log/", "127.0.0.1",
		"testing/synctest", "time.Now", "r.missing",
	} {
		if isName, _ := code.find(other); isName {
			t.Errorf("%s was not ignored", other)
		}
	}
}

// codeIndex lists the Go files and the declarations of this module and of hashicorp/raft.
type codeIndex struct {
	files    map[string]bool // every suffix of a file's path: lease/apply.go and apply.go
	topDirs  map[string]bool // top-level directories of this module that contain Go files
	packages map[string]bool // names of the indexed packages
	imported map[string]bool // names of all imported packages
	declared map[string]bool // pkg.Name, Type.member and pkg.Type.member
}

// find reports whether a word has the form of a path or of a Go name, and if so, whether it exists.
func (c *codeIndex) find(word string) (isName, exists bool) {
	if sourceFile.MatchString(word) {
		return true, c.files[word]
	}
	if m := slashPath.FindStringSubmatch(word); m != nil && c.topDirs[m[1]] {
		_, err := os.Stat(filepath.Join("..", word))
		return true, err == nil
	}
	word = strings.TrimSuffix(word, "()")
	m := goName.FindStringSubmatch(word)
	if m == nil || otherFile.MatchString(word) || c.imported[m[1]] && !c.packages[m[1]] {
		return false, false
	}
	return true, c.declared[word]
}

// sharedIndex is built once, because parsing the module takes a while.
var sharedIndex *codeIndex

func readCodeIndex(t *testing.T) *codeIndex {
	t.Helper()
	if sharedIndex != nil {
		return sharedIndex
	}
	c := &codeIndex{map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}}
	var files []string
	for file := range texts(t, ".go") {
		top, _, _ := strings.Cut(strings.TrimPrefix(filepath.ToSlash(file), "../"), "/")
		c.topDirs[top] = true
		files = append(files, file)
	}
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}", "github.com/hashicorp/raft").Output()
	if err != nil {
		t.Fatalf("find the source of hashicorp/raft: %v", err)
	}
	library, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(files, library...) {
		if err := c.addFile(file); err != nil {
			t.Fatal(err)
		}
	}
	sharedIndex = c
	return c
}

// addFile indexes the path of a Go file, and also its declarations unless the file is a test.
func (c *codeIndex) addFile(file string) error {
	for suffix, more := filepath.ToSlash(file), true; more; _, suffix, more = strings.Cut(suffix, "/") {
		c.files[suffix] = true
	}
	if strings.HasSuffix(file, "_test.go") {
		return nil
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		return fmt.Errorf("index the code: %w", err)
	}
	pkg := parsed.Name.Name
	c.packages[pkg] = true
	for _, spec := range parsed.Imports {
		c.imported[path.Base(strings.Trim(spec.Path.Value, `"`))] = true
	}
	ast.Inspect(parsed, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			c.declare(pkg, receiver(node), node.Name)
		case *ast.ValueSpec:
			c.declare(pkg, "", node.Names...)
		case *ast.TypeSpec:
			c.declare(pkg, "", node.Name)
			for _, member := range membersOf(node.Type) {
				c.declare(pkg, node.Name.Name, member.Names...)
			}
		default:
			return true
		}
		return false // Local declarations do not count.
	})
	return nil
}

// declare records names that belong to the type owner, or to the package if owner is empty.
func (c *codeIndex) declare(pkg, owner string, names ...*ast.Ident) {
	for _, name := range names {
		local := name.Name
		if owner != "" {
			local = owner + "." + local
			c.declared[local] = true
		}
		c.declared[pkg+"."+local] = true
	}
}

// membersOf returns the fields of a struct or the methods of an interface.
func membersOf(typ ast.Expr) []*ast.Field {
	switch typ := typ.(type) {
	case *ast.StructType:
		return typ.Fields.List
	case *ast.InterfaceType:
		return typ.Methods.List
	}
	return nil
}

// receiver returns "Table" for a method of Table, and "" for a function.
func receiver(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	for node := range ast.Preorder(f.Recv.List[0].Type) {
		if ident, ok := node.(*ast.Ident); ok {
			return ident.Name
		}
	}
	return ""
}
