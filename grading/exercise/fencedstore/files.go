package fencedstore

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
)

func files(t *trial) {
	t.note("alice holds the lease of %q with token 4, and bob holds the lease of %q with token 7", "invoices", report)
	t.mustAccept(write{"bob", report, 7, "page 1"}, firstWrite)
	t.mustAccept(write{"alice", "invoices", 4, "invoice 1"}, "Alice holds the lease of her file, but the store rejected her write because of bob's token for another file. It keeps one highest token for all files, but needs one for each file.")
	t.mustRead(report, "page 1", ruleInterface, "A write to one file has changed another file.")
	t.mustReject(write{"carol", report, 5, "an old page"}, ruleReject, "The store forgot token 7 when another file was written. It keeps one token for all files, but needs one for each file.")

	internal := internalNames(t.dir, report, "invoices")
	t.newFile().checkValue(ruleInterface, "The store does not distinguish a missing file from a file with an empty value.")
	for _, name := range internal {
		t.forget()
		t.note("only %q and %q have been written", report, "invoices")
		f := &file{t: t, name: name}
		f.checkValue(ruleInterface, privateNames)
	}
	for _, f := range writeSimilarNames(t) {
		f.resume("files with similar names are written")
		f.check(confusedNames)
	}
	everyRequestInEveryState(t)
}

const (
	privateNames  = "If the store has files for its own use, such as for tokens, give those files names that a client cannot use, such as names with a dot."
	confusedNames = "The store confuses files with similar names. Use the whole name, which may contain digits and hyphens. " + privateNames
)

var validName = regexp.MustCompile(`^[a-z0-9-]{1,64}$`)

// internalNames returns the names below dir that a client could use, except for the written names.
func internalNames(dir string, written ...string) (names []string) {
	// The function ignores errors, because the store may remove a file at any time.
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if name := filepath.Base(path); validName.MatchString(name) && !slices.Contains(written, name) {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// writeSimilarNames uses falling tokens, so that a store that confuses two names rejects a write.
func writeSimilarNames(t *trial) (all []*file) {
	for i, name := range similarNames {
		t.forget()
		if i > 0 {
			t.note("other files have been written with higher tokens, most recently %q", similarNames[i-1])
		}
		f := &file{t: t, name: name}
		f.write(uint64(100-i), fmt.Sprint("page ", i+1), confusedNames)
		f.setAside()
		all = append(all, f)
	}
	return all
}

func everyRequestInEveryState(t *trial) {
	for _, s := range slices.Concat(states, contents) {
		f := s.newFile(t)
		f.checkValue(ruleInterface, s.hint)
		f.checkFence(s.hint)
		f.writeAndCheck(max(f.highest, current), "short", cmp.Or(s.hint, "A write must replace the whole value, even after a read and even if the new value is shorter."))
	}
	for _, value := range nextValues {
		for _, s := range states {
			for _, token := range nextTokens {
				f := s.newFile(t)
				f.writeAndCheck(token, value.of(f), cmp.Or(value.hint, s.hint))
			}
		}
	}
}
