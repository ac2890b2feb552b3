package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/url"
	"path"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/text"
)

// excerpt is the part of a Markdown file that begins with one heading and ends before another.
type excerpt struct{ file, from, before string }

// tourParts leaves out the sections that build or delete a local cluster.
var tourParts = []excerpt{
	{"docs/tour.md", "## Acquire a lease", "## Clean up"},
	{"README.md", "## Break it", "## Where to go next"},
}

// renderTour returns the tour as HTML. In site/tour.mjs, each heading begins a step.
func renderTour(root fs.FS, repository string) (string, error) {
	var html bytes.Buffer
	markdown := goldmark.New()
	for _, part := range tourParts {
		source, err := part.read(root)
		if err != nil {
			return "", err
		}
		document := markdown.Parser().Parse(text.NewReader(source))
		resolveLinks(document, part.file, repository)
		if err := markdown.Renderer().Render(&html, source, document); err != nil {
			return "", fmt.Errorf("render %s: %w", part.file, err)
		}
	}
	return html.String(), nil
}

func (e excerpt) read(root fs.FS) ([]byte, error) {
	page, err := fs.ReadFile(root, e.file)
	if err != nil {
		return nil, err
	}
	start := bytes.Index(page, []byte("\n"+e.from))
	end := bytes.Index(page, []byte("\n"+e.before))
	if start < 0 || end < start {
		return nil, fmt.Errorf("%s must have the heading %q, and after it %q", e.file, e.from, e.before)
	}
	return page[start:end], nil
}

// resolveLinks makes the relative links below a node point into the repository.
func resolveLinks(node ast.Node, file, repository string) {
	if link, ok := node.(*ast.Link); ok {
		target, err := url.Parse(string(link.Destination))
		if err == nil && !target.IsAbs() {
			base := url.URL{Path: path.Join("/", file)}
			link.Destination = []byte(fileURL(repository, base.ResolveReference(target).String()))
		}
	}
	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		resolveLinks(child, file, repository)
	}
}

// fileURL returns the address of a file such as /README.md on GitHub or GitLab, or "" without a repository.
func fileURL(repository, file string) string {
	if repository == "" {
		return ""
	}
	return repository + "/blob/HEAD" + file
}
