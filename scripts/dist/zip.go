package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
)

// zipFile writes an archive for Windows, with the binary and the licenses.
func (r release) zipFile(t target, binary string) error {
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	add := func(name string, content []byte) error {
		file, err := w.CreateHeader(&zip.FileHeader{Name: "leasehold_" + r.version + "/" + name, Method: zip.Deflate, Modified: r.made})
		if err == nil {
			_, err = file.Write(content)
		}
		return err
	}
	if err := errors.Join(add("leasehold.exe", program), add("LICENSES", r.licences), w.Close()); err != nil {
		return err
	}
	return os.WriteFile(r.file("_"+t.os+"_"+t.arch+".zip"), out.Bytes(), 0o644)
}
