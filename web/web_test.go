package web

import (
	"io/fs"
	"path"
	"regexp"
	"testing"
)

func TestEveryImportedModuleIsEmbedded(t *testing.T) {
	imports := regexp.MustCompile(`from '([^']+\.mjs)'`)
	found := 0
	err := fs.WalkDir(Files, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".mjs" {
			return err
		}
		text, err := Files.ReadFile(name)
		for _, match := range imports.FindAllSubmatch(text, -1) {
			found++
			if _, err := fs.Stat(Files, path.Join(path.Dir(name), string(match[1]))); err != nil {
				t.Errorf("%s imports %s: %v", name, match[1], err)
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d imports, error %v", found, err)
	}
}
