package process

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReadStat_AcceptsAnyNameButNoIncompleteFile(t *testing.T) {
	const fields = " T 7 8 9 0 -1 4194308 90 0 0 0 120 30 1 2 20 0 1 0 5555 8192 200\n"
	read := func(text string) (Stat, bool) {
		file := filepath.Join(t.TempDir(), "stat")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadStat(file)
	}
	for _, name := range []string{"sleep", "", "a b", "(sd-pam)", "a) Z 1 (b", "a\n)"} {
		want := Stat{Name: name, State: "T", Parent: 7, Group: 8, Flags: 4194308, CPUTime: 1500 * time.Millisecond, started: 5555}
		if got, ok := read("42 (" + name + ")" + fields); !ok || got != want {
			t.Errorf("for the name %q, ReadStat returns %+v and %v, want %+v", name, got, ok, want)
		}
	}
	for _, text := range []string{"", "42 (sleep", "42 (sleep) T 7 8"} {
		if got, ok := read(text); ok {
			t.Errorf("ReadStat returns %+v for %q, want a failure", got, text)
		}
	}
}
