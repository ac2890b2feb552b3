package fencedstore

import "strings"

// The stages combine the rows of these tables. A table begins with its ordinary rows, so a store that
// fails in a later row has already passed without that row's peculiarity, and the row's hint fits.

// The hints that several rows or stages share.
const (
	firstWrite    = "This is the first write to the file. If no token has been accepted for a file yet, every token is valid."
	rejectedWrite = "A rejected write has changed the file or its token. Change nothing, in memory or on the disk, until you have checked the token."
	invalidWrite  = "A write that got the status 400 has changed the file or its token. Stop handling a request when you find it invalid."
	zeroToken     = "The store treats the token 0 as a special case. It is an ordinary token, which is lower than all others."
	largeToken    = "Tokens are log indexes, and they can be very large. The store probably keeps or saves them in a type that is too small; use an integer of 64 bits."
	emptyValue    = "The store treats an empty value as a special case. A file with an empty value exists, and has a token like any other file."
	sameValue     = "The store takes a shortcut if the value does not change. It must still check the token, and save it."
	anyBytes      = "A value can be any sequence of bytes: it may be invalid as text, begin or end with white space, or contain the character that you use as a separator."
)

// risingTokens cross the limits of the usual representations of a number.
var risingTokens = []struct {
	token uint64
	hint  string
}{
	{2, ""},
	{3, ""},
	{9, ""},
	{10, `The store handles tokens of one digit, but not 10. It probably compares tokens as text, where "10" sorts before "9"; compare them as numbers. If it saves them in binary, note that the byte 10 is a newline.`},
	{1 << 8, largeToken},
	{1 << 16, largeToken},
	{1 << 31, largeToken},
	{1<<32 + 5, largeToken},
	{1<<53 - 1, largeToken},
}

// invalidTokens begins with a missing header and an empty header.
var invalidTokens = []string{"", " ", "seven", "12abc", "-1", "+12", "12.0", "1e3", "0x12", "1_2", "1 2"}

// current is the highest token of a file in most cases.
const current = 7

// state is a way in which a new file is prepared for the request under test.
type state struct {
	hint  string
	reach func(f *file, hint string)
}

var states = []state{
	{"", written(current, "page 1")},
	{"The store mishandles a file that does not exist yet. Such a file has no value, and every token is valid for it.", func(*file, string) {}},
	{"The store does not save both the token and the value when it replaces a file.", rewritten(4, current, "pages 1 to 2")},
	{"The store does not keep both the token and the value when a holder writes twice with the same token.", rewritten(current, current, "pages 1 to 2")},
	{rejectedWrite, rewritten(current, 4, "pages 1 to 2")},
	{sameValue, rewritten(4, current, "page 1")},
	{emptyValue, written(current, "")},
	{zeroToken, written(0, "page 1")},
	{invalidWrite, func(f *file, hint string) {
		f.write(current, "page 1", hint)
		f.writeInvalid("12abc")
	}},
	{invalidWrite, func(f *file, _ string) { f.writeInvalid("12abc") }},
	{"A read of a missing file has changed what the store knows about that file.", func(f *file, hint string) { f.checkValue(ruleInterface, hint) }},
}

// contents are further states, which test how the store encodes a file.
var contents = []state{
	{anyBytes, written(current, "line 1\n\n12 line 3:\r\n")},
	{anyBytes, written(current, "\n 12 \t")},
	{anyBytes, written(current, "7")},
	{anyBytes, written(current, everyByte()+"\x00")},
	{"A value can have up to 1 MiB. Check the sizes of your buffers and limits.", written(current, strings.Repeat("x", 1<<20))},
	{largeToken, written(1<<53-1, "page 1")},
}

func written(token uint64, value string) func(*file, string) {
	return func(f *file, hint string) { f.write(token, value, hint) }
}

// rewritten writes "page 1" with the first token, and then the value with the second token.
func rewritten(first, second uint64, value string) func(*file, string) {
	return func(f *file, hint string) {
		f.write(first, "page 1", hint)
		f.write(second, value, hint)
	}
}

func everyByte() string {
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	return string(all)
}

func (s state) newFile(t *trial) *file {
	f := t.newFile()
	s.reach(f, s.hint)
	return f
}

// nextTokens and nextValues make up the writes that a file receives in each state.
var (
	nextTokens = []uint64{current - 1, current, current + 1}
	nextValues = []struct {
		hint string
		of   func(*file) string
	}{
		{"", func(*file) string { return "pages 1 to 9" }},
		{sameValue, func(f *file) string { return f.value }},
		{emptyValue, func(*file) string { return "" }},
	}
)

// similarNames become equal if a store shortens them, splits them or reads them as numbers, or equal
// the name of a temporary file.
var similarNames = []string{
	"plan-tmp", "tmp-plan", "tmp", "plan-1", "plan1", "plan-", "plan", "-", "7", "07",
	strings.Repeat("n", 63) + "1", strings.Repeat("n", 63) + "2",
}

// writeKind is a path that a write can take through a store. The check pauses or interrupts each kind.
type writeKind struct {
	highest uint64 // the token of an earlier write, or 0 if the file is new
	token   uint64
}

var (
	higherWrite = writeKind{highest: 4, token: current}
	equalWrite  = writeKind{highest: current, token: current}
	staleWrite  = writeKind{highest: current, token: 4}
	createWrite = writeKind{token: current}
)

// prepare returns a new file, and a write of this kind that has not been sent yet.
func (k writeKind) prepare(t *trial) (*file, write) {
	f := t.newFileAt(k.highest)
	return f, f.newWrite(k.token, "pages 1 to 9")
}
