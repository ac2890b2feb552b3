package fsm_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"leasehold/fsm"
	"leasehold/lease"
)

// millis draws a duration that the encoding can hold: whole milliseconds.
var millis = rapid.Custom(func(t *rapid.T) time.Duration {
	return time.Duration(rapid.Int64Range(0, math.MaxInt64/int64(time.Millisecond)).Draw(t, "ms")) * time.Millisecond
})

// anyCommand draws every kind of command. Reflection fills the fields, so a field that is added later
// fails the round trip unless it is encoded, or cleared here on purpose.
var anyCommand = rapid.Custom(func(t *rapid.T) lease.Command {
	switch c := rapid.OneOf(
		filled[lease.Lead](), filled[lease.Acquire](), filled[lease.Renew](), filled[lease.RenewMany](),
		filled[lease.Release](), filled[lease.Expire](), filled[lease.Reopen](), filled[lease.Abandon](),
		filled[lease.Revoke](), filled[lease.Write](), filled[lease.Admit](),
	).Draw(t, "command").(type) {
	case lease.Acquire:
		c.Slots = rapid.IntRange(1, lease.MaxSlots).Draw(t, "slots")
		if rapid.Bool().Draw(t, "without slots") {
			c.Slots, c.ReclaimToken = 0, 0 // The leader resolves the token, and does not store it.
		}
		return c
	case lease.Renew:
		c.UnrenewedSince = nil // The leader checks the condition, and does not store it.
		return c
	case lease.Write:
		c.Unfenced = false // The leader checks for a missing token, and does not store the field.
		return c
	case lease.RenewMany:
		c.Renewals = append([]lease.Renewal(nil), c.Renewals...) // An empty list is decoded as nil.
		return c
	case lease.Revoke:
		c.By = rapid.StringMatching(`[A-Za-z0-9._-]{0,64}`).Draw(t, "by")
		return c
	default:
		return c
	}
})

// filled draws a command of type C with any value in each field.
func filled[C lease.Command]() *rapid.Generator[lease.Command] {
	types := map[reflect.Type]*rapid.Generator[any]{reflect.TypeFor[time.Duration](): millis.AsAny()}
	return rapid.Map(rapid.MakeCustom[C](rapid.MakeConfig{Types: types}), func(c C) lease.Command { return c })
}

// Encoding and then decoding any command returns the same command.
func TestEncodeCommand_RoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := anyCommand.Draw(t, "command")
		got, err := fsm.DecodeCommand(fsm.EncodeCommand(want))
		if err != nil {
			t.Fatalf("%#v: %v", want, err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded %#v, want %#v", got, want)
		}
	})
}

// golden lists encodings that exist in users' logs. Cases may be added but never changed, because a
// node must be able to read what an older version wrote.
var golden = []struct {
	kind    string
	bytes   string
	command lease.Command
}{
	{"lead", "0201" + "026e31" + "066e313a383030" + "026331", lease.Lead{Node: "n1", Address: "n1:800", ClusterID: "c1"}},
	{
		"acquire", "0202" + "0161" + "0568c3b66c64" + "027231" + "8827" + "904e" + "b817" + "0176" + "00",
		lease.Acquire{Name: "a", Holder: "höld", RequestID: "r1", TTL: 5 * time.Second, Wait: 10 * time.Second, LockDelay: 3 * time.Second, Value: "v"},
	},
	{"acquire", "0202" + "0161" + "0168" + "0172" + "01" + "00" + "00" + "00" + "01", lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Millisecond, Reclaim: true}},
	{"renew", "0203" + "0161" + "0168" + "ac02" + "00" + "00", lease.Renew{Name: "a", Holder: "h", Token: 300}},
	{"renew", "0203" + "0161" + "0168" + "ac02" + "e807" + "01" + "00", lease.Renew{Name: "a", Holder: "h", Token: 300, TTL: time.Second, Value: new(string)}},
	{"release", "0204" + "0161" + "0168" + "ffffffffffffffffff01", lease.Release{Name: "a", Holder: "h", Token: math.MaxUint64}},
	{"expire", "0205" + "0161" + "03" + "8001" + "02", lease.Expire{Name: "a", Token: 3, Renewal: 128, Term: 2}},
	{"reopen", "0206" + "0161" + "03", lease.Reopen{Name: "a", Token: 3}},
	{"abandon", "0207" + "0161" + "0168" + "0172" + "8002" + "0378797a", lease.Abandon{Name: "a", Holder: "h", RequestID: "r", Place: 256, Reason: "xyz"}},
	{"revoke", "0208" + "0161" + "03" + "0378797a", lease.Revoke{Name: "a", Token: 3, Reason: "xyz"}},
	{"write", "0209" + "0178" + "0176" + "00" + "00", lease.Write{Register: "x", Value: "v"}},
	{"write", "0209" + "0178" + "00" + "ac02" + "0161", lease.Write{Register: "x", Token: 300, Lease: "a"}},
}

// Each kind of command is encoded exactly as in existing logs.
func TestEncodeCommand_Golden(t *testing.T) {
	seen := map[string]bool{}
	for _, g := range golden {
		seen[g.kind] = true
		want, err := hex.DecodeString(g.bytes)
		if err != nil {
			t.Fatal(err)
		}
		if got := fsm.EncodeCommand(g.command); !bytes.Equal(got, want) {
			t.Errorf("%#v is encoded as\n%x, want\n%x", g.command, got, want)
		}
		got, err := fsm.DecodeCommand(want)
		if err != nil || !reflect.DeepEqual(got, g.command) {
			t.Errorf("%x is decoded as %#v, %v, want %#v", want, got, err, g.command)
		}
		if name := fsm.KindName(want); name != g.kind {
			t.Errorf("KindName(%x) = %q, want %q", want, name, g.kind)
		}
	}
	if len(seen) != 9 {
		t.Errorf("%d kinds have a golden encoding, want all 9", len(seen))
	}
}

// DecodeCommand rejects an encoding that is truncated at any length or has trailing bytes.
func TestDecodeCommand_RejectsTruncatedOrTrailingBytes(t *testing.T) {
	for _, g := range golden {
		whole, _ := hex.DecodeString(g.bytes)
		for size := range whole {
			if c, err := fsm.DecodeCommand(whole[:size]); err == nil {
				t.Errorf("the first %d bytes of %x decoded as %#v, want an error", size, whole, c)
			}
		}
		for _, more := range []byte{0, 1, 0xff} {
			if c, err := fsm.DecodeCommand(append(bytes.Clone(whole), more)); err == nil {
				t.Errorf("%x followed by %02x decoded as %#v, want an error", whole, more, c)
			}
		}
	}
}

// DecodeCommand rejects fields that no version writes: lengths beyond the end of the data, numbers
// that overflow, flags other than 0 and 1, and durations too long for time.Duration.
func TestDecodeCommand_Malformed(t *testing.T) {
	for what, text := range map[string]string{
		"nothing":                              "",
		"a version alone":                      "02",
		"a length beyond the end":              "0204" + "7f61",
		"a length near 2^64":                   "0204" + "ffffffffffffffffff01" + "61",
		"a number of more than 64 bits":        "0204" + "0161" + "0168" + "ffffffffffffffffff02",
		"a number that does not end":           "0204" + "0161" + "0168" + "ffff",
		"a flag of 2":                          "0202" + "0161" + "0168" + "0172" + "01" + "00" + "00" + "00" + "02",
		"a TTL of more than 292 years":         "0202" + "0161" + "0168" + "0172" + "ffffffffffffffffff01" + "00" + "00" + "00" + "00",
		"a wait of more than 292 years":        "0202" + "0161" + "0168" + "0172" + "01" + "ffffffffffffffffff01" + "00" + "00" + "00",
		"a lock delay of more than 292 years":  "0202" + "0161" + "0168" + "0172" + "01" + "00" + "ffffffffffffffffff01" + "00" + "00",
		"a value that its flag excludes":       "0203" + "0161" + "0168" + "01" + "00" + "00" + "0176",
		"an abandon without a reason":          "0207" + "0161" + "0168" + "0172" + "05",
		"a revoke with something after reason": "0208" + "0161" + "03" + "0178" + "00",
		"a write without its lease":            "0209" + "0178" + "0176" + "00",
	} {
		data, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		if c, err := fsm.DecodeCommand(data); err == nil {
			t.Errorf("%s: %x decoded as %#v, want an error", what, data, c)
		}
	}
}

// An unknown kind or version, whether older or newer, is distinguished from corruption: the error
// is an UnknownCommandError that names both.
func TestDecodeCommand_Unknown(t *testing.T) {
	whole := fsm.EncodeCommand(lease.Release{Name: "a", Holder: "h", Token: 1})
	for _, head := range [][2]byte{{2, 0}, {2, 13}, {2, 255}, {0, 1}, {1, 1}, {1, 4}, {3, 1}, {255, 255}} {
		data := bytes.Clone(whole)
		data[0], data[1] = head[0], head[1]
		_, err := fsm.DecodeCommand(data)
		var unknown *fsm.UnknownCommandError
		if !errors.As(err, &unknown) || *unknown != (fsm.UnknownCommandError{Version: head[0], Kind: head[1]}) {
			t.Errorf("version %d, kind %d: got %v, want an UnknownCommandError that names them", head[0], head[1], err)
		}
		if name := fsm.KindName(data); name != "unknown" {
			t.Errorf("version %d, kind %d: KindName returned %q, want unknown", head[0], head[1], name)
		}
	}
}

// DecodeCommand never panics, and every command that it returns survives another round trip
// unchanged.
func FuzzDecodeCommand(f *testing.F) {
	for _, g := range golden {
		data, _ := hex.DecodeString(g.bytes)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := fsm.DecodeCommand(data)
		fsm.KindName(data)
		if err != nil {
			return
		}
		again, err := fsm.DecodeCommand(fsm.EncodeCommand(c))
		if err != nil || !reflect.DeepEqual(again, c) {
			t.Errorf("%x decoded as %#v, but a round trip of that command returned %#v, %v", data, c, again, err)
		}
	})
}

// The operator's name is encoded as a suffix of a revoke's reason. Older versions know only three
// fields of a revoke, and would stop at an entry that had a fourth.
func TestEncodeCommand_RevokeBy(t *testing.T) {
	signed := lease.Revoke{Name: "jobs/a", Token: 7, Reason: "the disk is full", By: "ops"}
	as := lease.Revoke{Name: "jobs/a", Token: 7, Reason: "the disk is full (by\u00a0ops)"}
	if got, want := fsm.EncodeCommand(signed), fsm.EncodeCommand(as); !bytes.Equal(got, want) {
		t.Errorf("a revoke with By is encoded as %x, want %x", got, want)
	}
}
