package torture

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOpen_AcceptsLitterButNoOtherFiles(t *testing.T) {
	for name, accepted := range map[string]bool{".DS_Store": true, "lost+found": true, "desktop.ini": true, "data": false, "notes.txt": false} {
		r := &run{cfg: Config{Out: t.TempDir()}}
		if err := os.WriteFile(filepath.Join(r.cfg.Out, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		err := r.open()
		if err == nil {
			r.file.Close()
		}
		if (err == nil) != accepted {
			t.Errorf("opening a directory with %s returned %v, want it to be accepted: %v", name, err, accepted)
		}
	}
}
