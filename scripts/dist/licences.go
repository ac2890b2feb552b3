package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// licences concatenates the license texts of all modules in the binary. Most licenses require that
// their text is distributed with it.
func licences() ([]byte, error) {
	list := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}", ".")
	// Some modules are used on only one operating system. The Linux build has the most modules.
	list.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH=amd64")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	modules := strings.Split(strings.TrimSpace(string(out)), "\n")
	slices.Sort(modules)
	modules = append(slices.Compact(modules), "The Go standard library\t"+strings.TrimSpace(string(root)))
	var all bytes.Buffer
	for _, m := range modules {
		name, dir, found := strings.Cut(m, "\t")
		if !found {
			continue
		}
		// In Debian's Go package, the license file is a symbolic link.
		files, _ := filepath.Glob(filepath.Join(dir, "[Ll][Ii][Cc][Ee][Nn][SsCc][Ee]*"))
		if len(files) == 0 {
			return nil, fmt.Errorf("find the license of %s: no license file in %s", name, dir)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(&all, "==== %s\n\n%s\n", strings.TrimSpace(name), bytes.TrimSpace(text))
		}
	}
	return all.Bytes(), nil
}
