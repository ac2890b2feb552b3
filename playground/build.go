package main

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"leasehold/grading/exercise/raftpuzzles"
	"leasehold/web"
)

const (
	siteDir    = "playground/site"
	puzzlesDir = "examples/exercises/5-raft-puzzles/commands"
	// The page decompresses the program itself, because not every web host compresses responses. With the
	// extension .gz, some hosts would make the browser decompress it first.
	programFile = siteDir + "/node.bin"
)

// files holds the contents of the playground's files, by their paths.
type files map[string][]byte

// build replaces dir with the playground. The working directory must be the root of the repository.
func build(dir, repository string) error {
	fmt.Println("Compiling a node for the browser. The first time takes a minute or two.")
	site := files{}
	if err := errors.Join(site.addTree("web", web.Files), site.addTree(siteDir, os.DirFS(siteDir))); err != nil {
		return err
	}
	if err := site.addProgram(); err != nil {
		return err
	}
	if err := site.addPage(repository); err != nil {
		return err
	}
	if err := site.write(dir); err != nil {
		return err
	}
	fmt.Printf("Built %s. Any web host for static files can serve that directory.\n", dir)
	return nil
}

func (site files) addTree(prefix string, tree fs.FS) error {
	return fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			site[prefix+"/"+name], err = fs.ReadFile(tree, name)
		}
		return err
	})
}

// addProgram adds the compiled node, and the JavaScript that Go's runtime needs.
func (site files) addProgram() error {
	scratch, err := os.MkdirTemp("", "leasehold-playground-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	output := filepath.Join(scratch, "node.wasm")
	// The build tags leave out HTTP/2, which requires TLS, and the generator of manual pages.
	if _, err := goTool("build", "-trimpath", "-buildvcs=false", "-tags=nethttpomithttp2,urfave_cli_no_docs", "-ldflags=-s -w", "-o", output, "./playground/node"); err != nil {
		return err
	}
	program, err := os.ReadFile(output)
	if err != nil {
		return err
	}
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.BestCompression) // only an invalid level fails
	_, err = w.Write(program)
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	site[programFile] = compressed.Bytes()

	root, err := goTool("env", "GOROOT")
	if err != nil {
		return err
	}
	site[siteDir+"/wasm_exec.js"], err = os.ReadFile(filepath.Join(root, "lib/wasm/wasm_exec.js"))
	return err
}

// goTool runs the go command for a browser, and returns its output.
func goTool(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm")
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(output)), nil
}

var linkElement = regexp.MustCompile(`<link [^>]+>\n`)

// addPage replaces the web UI's page with the playground's. That page gets the icon and the style sheets of
// the web UI, the size of the download, the puzzles, the tour, and the repository's address.
func (site files) addPage(repository string) error {
	tour, err := renderTour(os.DirFS("."), repository)
	if err != nil {
		return err
	}
	puzzles, err := readPuzzles()
	if err != nil {
		return err
	}
	data, err := json.Marshal(map[string]any{
		"size":    len(site[programFile]),
		"puzzles": puzzles,
		"links":   map[string]string{"repository": repository, "manual": fileURL(repository, "/docs/README.md")},
	})
	if err != nil {
		return err
	}
	links := strings.Join(linkElement.FindAllString(string(site["web/index.html"]), -1), "")
	page := string(site[siteDir+"/index.html"])
	site["index.html"] = []byte(strings.NewReplacer("<!-- links -->\n", links, "<!-- data -->", string(data), "<!-- tour -->", tour).Replace(page))
	delete(site, "web/index.html")
	delete(site, siteDir+"/index.html")
	return nil
}

// readPuzzles returns the Raft puzzles in the form that site/puzzles.mjs describes.
func readPuzzles() (puzzles []map[string]string, _ error) {
	for _, p := range raftpuzzles.Puzzles {
		file := raftpuzzles.FileName(p.Name)
		empty, err := os.ReadFile(filepath.Join(puzzlesDir, file))
		if err != nil {
			return nil, err
		}
		puzzles = append(puzzles, map[string]string{"name": p.Name, "goal": p.About, "question": p.Question, "file": file, "empty": string(empty)})
	}
	return puzzles, nil
}

// hash identifies the names and the contents of the files.
func (site files) hash() string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(site)) {
		fmt.Fprintln(sum, name, len(site[name]))
		sum.Write(site[name])
	}
	return fmt.Sprintf("%.6x", sum.Sum(nil))
}

var fileReference = regexp.MustCompile(`="(web/|playground/)`)

// write replaces dir with the files. It renames the modules from .mjs to .js, because many web hosts
// serve the former with a content type that browsers refuse. All files but the page go into a directory
// whose name has a hash, so that a browser never combines them with cached files of another build.
func (site files) write(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	versioned := "web-" + site.hash() + "/"
	for name, content := range site {
		if name != programFile {
			content = bytes.ReplaceAll(content, []byte(".mjs'"), []byte(".js'"))
		}
		if name == "index.html" {
			content = fileReference.ReplaceAll(content, []byte(`="`+versioned+"$1"))
		} else {
			name = versioned + name
		}
		name = filepath.Join(dir, strings.Replace(name, ".mjs", ".js", 1))
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, content, 0o644)); err != nil {
			return err
		}
	}
	return nil
}
