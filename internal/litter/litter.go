// Package litter recognizes the names that desktops, archives and synchronization programs add to a
// directory. A reader of files that leasehold has named accepts exactly those names. This package is for
// the other cases: a user chooses the names, or a directory must be empty.
package litter

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var systemNames = []string{"__macosx", "icon\r", "desktop.ini", "thumbs.db", "@eadir", "lost+found"}

// Is reports whether a file or directory is hidden, or holds the metadata of a system. The hidden
// placeholder that iCloud leaves for a file on its servers is not litter, because that file may matter.
func Is(name string) bool {
	name = strings.ToLower(name)
	isHidden := strings.HasPrefix(name, ".") && !strings.HasSuffix(name, ".icloud")
	return isHidden || strings.HasSuffix(name, ":zone.identifier") || slices.Contains(systemNames, name)
}

// copyMark matches the start of what programs add to the name of a copy, as in "a 2", "a(1)",
// "a-LAPTOP", "a.sync-conflict-20260101" and "a.bak".
var copyMark = regexp.MustCompile(`^([ (~]|-[A-Z]|\.sync-conflict-|\.bak$)`)

// IsCopy reports whether name looks like the name of a copy of original. A copy may contain the
// user's work, so a caller that skips a copy must say so.
func IsCopy(name, original string) bool {
	extension := filepath.Ext(original)
	mark, sameStart := strings.CutPrefix(name, strings.TrimSuffix(original, extension))
	mark, sameEnd := strings.CutSuffix(mark, extension)
	return sameStart && sameEnd && copyMark.MatchString(mark)
}
