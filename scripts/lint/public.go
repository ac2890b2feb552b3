package main

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// public lists the packages that a release has made importable. Their paths and exported names can
// never change, so this list must not grow.
var public = []string{
	"bench", "certs", "cli", "cli/quit", "client", "client/clienttest", "cluster", "cluster/clustertest",
	"cluster/disk", "cluster/disk/segments", "cluster/expiry", "examples/child", "examples/localredis",
	"examples/nodes", "examples/sqlfencetest", "faults", "faults/lab", "fence", "fence/sqlfence", "fsm",
	"httpapi", "httpapi/kube", "httpapi/wire", "keys", "lease", "metrics", "picture", "reload",
	"strictjson", "supervise", "supervise/proctree", "supervise/quit", "timeline", "torture",
	"torture/check", "torture/history", "torture/mutants", "torture/sets", "torture/sim", "torture/work",
	"transport", "transport/conntest", "transport/deadline", "transport/faulty", "transport/memory",
	"utf8text", "web", "web/browser",
}

// lintPublic reports the files of all other importable packages, also in nested modules.
func lintPublic(repository fs.FS) (findings []string, err error) {
	err = fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		isSource := path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (isIgnored(name) || entry.Name() == "internal"):
			return fs.SkipDir
		case !isSource, slices.Contains(public, path.Dir(name)):
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		tree, err := parser.ParseFile(token.NewFileSet(), name, text, parser.PackageClauseOnly)
		if err == nil && tree.Name.Name != "main" {
			findings = append(findings, name+":1: public: this package would become permanent API; move it under an internal/ directory")
		}
		return err
	})
	return findings, err
}
