package exercise

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"leasehold/internal/litter"
)

// IsGoFile ignores hidden files, which editors and macOS create, as the go command does.
func IsGoFile(name string) bool {
	return strings.HasSuffix(name, ".go") && !strings.ContainsAny(name[:1], "._")
}

// GoSources lists the names of the Go files in dir, without tests. It lists the copies of those files,
// such as "store 2.go", separately.
func GoSources(dir string) (sources, copies []string, err error) {
	entries, err := os.ReadDir(dir)
	var names []string
	for _, entry := range entries {
		if IsGoFile(entry.Name()) && !entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	for _, name := range names {
		isOriginal := func(other string) bool {
			return litter.IsCopy(name, other) && !canCoexist(filepath.Join(dir, name), filepath.Join(dir, other))
		}
		switch {
		case strings.HasSuffix(name, "_test.go"):
		case slices.ContainsFunc(names, isOriginal):
			copies = append(copies, name)
		default:
			sources = append(sources, name)
		}
	}
	return sources, copies, err
}

// canCoexist reports whether file is valid Go that declares none of the names of other. A student may
// give such a file any name, even the name of a copy.
func canCoexist(file, other string) bool {
	names, err := declarations(file)
	taken, _ := declarations(other) // the compiler explains the error
	return err == nil && !slices.ContainsFunc(names, func(name string) bool { return slices.Contains(taken, name) })
}

// declarations lists the names that a file declares at its top level. A method is listed as "type.name".
func declarations(file string) (names []string, err error) {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if parsed == nil {
		return nil, err
	}
	ast.Inspect(parsed, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.TypeSpec:
			names = append(names, node.Name.Name)
		case *ast.ValueSpec:
			for _, name := range node.Names {
				names = append(names, name.Name)
			}
		case *ast.FuncDecl:
			name := node.Name.Name
			if node.Recv.NumFields() > 0 {
				name = strings.TrimPrefix(types.ExprString(node.Recv.List[0].Type), "*") + "." + name
			}
			names = append(names, name)
		}
		return false
	})
	return slices.DeleteFunc(names, func(name string) bool { return name == "_" || name == "init" }), err
}

// NoteCopies reports the files that the check leaves out, to the student and in the result.
func (job *Job) NoteCopies(copies []string) {
	job.copies = copies
	for _, name := range copies {
		job.Notef("Warning: the check ignores %q, because it is a copy of another file.", name)
	}
}
