package docs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLabs_HaveAPageAndATaskForTheStudent(t *testing.T) {
	scripts, err := filepath.Glob("../scripts/labs/[0-9][0-9]-*.sh")
	if err != nil || len(scripts) < 19 {
		t.Fatalf("found %d labs (%v)", len(scripts), err)
	}
	for _, file := range scripts {
		name := strings.TrimSuffix(filepath.Base(file), ".sh")
		t.Run(name, func(t *testing.T) {
			script, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			page, err := os.ReadFile(filepath.Join("labs", name+".md"))
			if err != nil {
				t.Fatal(err)
			}
			// The script prints the last two items.
			for _, item := range []string{"Run it", "In the Raft paper", "In the web UI"} {
				if !strings.Contains(string(page), "\n* **"+item+":** ") {
					t.Errorf("the list at the top of the page lacks the item %q", item)
				}
			}
			if strings.Contains(string(page), "127.0.0.1:8") {
				t.Errorf("the page has the address of a cluster, but the lab may use other ports")
			}
			if !strings.Contains(string(script), "your_turn ") {
				t.Errorf("the script never lets the student type a command")
			}
		})
	}
}
