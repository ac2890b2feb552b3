package litter

import "testing"

func TestIs_RecognizesMetadataButNoWork(t *testing.T) {
	for want, names := range map[bool][]string{
		true:  {"._a.go", ".DS_Store", ".a.go.swp", ".stfolder", "__MACOSX", "Desktop.ini", "Thumbs.db", "Icon\r", "@eaDir", "lost+found", "a.go:Zone.Identifier"},
		false: {"a.go", "a 2.go", "Icon", "_alice", "@bob", "desktop"},
	} {
		for _, name := range names {
			if got := Is(name); got != want {
				t.Errorf("Is(%q) = %v, want %v", name, got, want)
			}
		}
	}
}

func TestIsCopy_TellsCopiesFromRelatedNames(t *testing.T) {
	for want, marks := range map[bool][]string{
		true:  {" 2", " (1)", "(1)", " copy", " - Copy", " (conflicted copy 2026-01-01)", ".sync-conflict-20260101-120000-ABCDEFG", "-LAPTOP", ".bak", "~"},
		false: {"", "2", "lang", "-v2", "_test", ".no-protection"},
	} {
		for _, mark := range marks {
			for _, extension := range []string{"", ".json"} {
				if got := IsCopy("go"+mark+extension, "go"+extension); got != want {
					t.Errorf("IsCopy(%q, %q) = %v, want %v", "go"+mark+extension, "go"+extension, got, want)
				}
			}
		}
	}
}
