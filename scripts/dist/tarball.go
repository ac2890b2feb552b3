package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
)

// tarball writes an archive with the binary, the licenses and the files for operators in deploy.
func (r release) tarball(t target, binary string) error {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	w := tar.NewWriter(z)
	top := "leasehold_" + r.version + "/"
	add := func(name string, mode int64, content []byte) error {
		h := &tar.Header{Name: top + name, Mode: mode, Size: int64(len(content)), ModTime: r.made}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		_, err := w.Write(content)
		return err
	}
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	if err := add("leasehold", 0o755, program); err != nil {
		return err
	}
	if err := add("LICENSES", 0o644, r.licences); err != nil {
		return err
	}
	files, err := filepath.Glob("deploy/*.*")
	if err != nil {
		return err
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if err := add(filepath.ToSlash(file), 0o644, content); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	return os.WriteFile(r.file("_"+t.os+"_"+t.arch+".tar.gz"), out.Bytes(), 0o644)
}
