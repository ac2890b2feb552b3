package lease_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"leasehold/lease"
)

// A reason must be 1 to 255 bytes of printable text.
func TestCheckReason(t *testing.T) {
	runChecks(t, "reason", "1 to 255 bytes", lease.CheckReason, []check{
		{"one byte", "x", true},
		{"a sentence", "The host is being moved, see the calendar.", true},
		{"255 bytes", strings.Repeat("r", 255), true},
		{"beyond ASCII", "Ren\u00e9 hat's gesagt", true},

		{"empty", "", false},
		{"256 bytes", strings.Repeat("r", 256), false},
		{"256 bytes, 86 runes", strings.Repeat("\u20ac", 85) + "r", false},
		{"newline", "a\nb", false},
		{"escape", "\x1b[31m", false},
		{"right-to-left override", "a\u202eb", false},
		{"not UTF-8", "a\xff", false},
	})
}

// checkField checks that err is a FieldError about the given field, or that err is nil if field is
// empty.
func checkField(t *testing.T, what, field string, err error) {
	t.Helper()
	if field == "" {
		if err != nil {
			t.Errorf("%s: got %v, want no error", what, err)
		}
		return
	}
	var fe *lease.FieldError
	if !errors.As(err, &fe) || fe.Field != field || fe.Detail == "" {
		t.Errorf("%s: got %v, want a FieldError about %s", what, err, field)
	}
}

// Check enforces the fixed limits of the fields of an acquire, and its error names the field as the JSON
// API spells it.
func TestAcquire_Check(t *testing.T) {
	for _, tc := range []struct {
		what   string
		change func(*lease.Acquire)
		field  string // the invalid field, or empty if the command is valid
	}{
		{"plain", func(*lease.Acquire) {}, ""},
		{"longest wait", func(c *lease.Acquire) { c.Wait = 10 * time.Minute }, ""},
		{"shortest wait", func(c *lease.Acquire) { c.Wait = time.Millisecond }, ""},
		{"longest lock delay", func(c *lease.Acquire) { c.LockDelay = time.Minute }, ""},
		{"name", func(c *lease.Acquire) { c.Name = "a//b" }, "name"},
		{"holder", func(c *lease.Acquire) { c.Holder = "" }, "holder"},
		{"request id", func(c *lease.Acquire) { c.RequestID = "a/b" }, "request_id"},
		{"value", func(c *lease.Acquire) { c.Value = "\xff" }, "value"},
		{"reclaim token", func(c *lease.Acquire) { c.Reclaim, c.ReclaimToken = true, 7 }, ""},
		{"reclaim token alone", func(c *lease.Acquire) { c.ReclaimToken = 7 }, "reclaim"},
		{"most slots", func(c *lease.Acquire) { c.Slots = 1024 }, ""},
		{"too many slots", func(c *lease.Acquire) { c.Slots = 1025 }, "slots"},
		{"negative slots", func(c *lease.Acquire) { c.Slots = -1 }, "slots"},
		{"no room for the suffix of a slot", func(c *lease.Acquire) { c.Name, c.Slots = strings.Repeat("n", 251), 1 }, "name"},
		{"wait too long", func(c *lease.Acquire) { c.Wait = 10*time.Minute + time.Millisecond }, "wait_ms"},
		{"negative wait", func(c *lease.Acquire) { c.Wait = -time.Millisecond }, "wait_ms"},
		{"wait of a part of a millisecond", func(c *lease.Acquire) { c.Wait = time.Second + time.Microsecond }, "wait_ms"},
		{"lock delay too long", func(c *lease.Acquire) { c.LockDelay = time.Minute + time.Millisecond }, "lock_delay_ms"},
		{"negative lock delay", func(c *lease.Acquire) { c.LockDelay = -time.Second }, "lock_delay_ms"},
		{"lock delay of a part of a millisecond", func(c *lease.Acquire) { c.LockDelay = time.Microsecond }, "lock_delay_ms"},
	} {
		c := lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second}
		tc.change(&c)
		checkField(t, tc.what, tc.field, c.Check())
	}
}

// A revoke needs a lease name and a reason.
func TestRevoke_Check(t *testing.T) {
	for _, tc := range []struct {
		what    string
		command lease.Revoke
		field   string
	}{
		{"plain", lease.Revoke{Name: "a", Token: 3, Reason: "it hangs"}, ""},
		{"no name", lease.Revoke{Token: 3, Reason: "it hangs"}, "name"},
		{"no reason", lease.Revoke{Name: "a", Token: 3}, "reason"},
	} {
		checkField(t, tc.what, tc.field, tc.command.Check())
	}
}

// A write needs a valid register name and value. A write that names a lease also needs a token.
func TestWrite_Check(t *testing.T) {
	long := strings.Repeat("v", lease.MaxValueLen+1)
	for _, tc := range []struct {
		what    string
		command lease.Write
		field   string
	}{
		{"plain", lease.Write{Register: "x", Value: "v"}, ""},
		{"empty value", lease.Write{Register: "x"}, ""},
		{"fenced", lease.Write{Register: "x", Token: 3}, ""},
		{"guarded", lease.Write{Register: "x", Token: 3, Lease: "a"}, ""},
		{"no register", lease.Write{Value: "v"}, "name"},
		{"guarded, no register", lease.Write{Token: 3, Lease: "a"}, "name"},
		{"value too long", lease.Write{Register: "x", Value: long}, "value"},
		{"guarded, value too long", lease.Write{Register: "x", Value: long, Token: 3, Lease: "a"}, "value"},
		{"guarded without a token", lease.Write{Register: "x", Lease: "a"}, "token"},
		{"name of the lease", lease.Write{Register: "x", Token: 3, Lease: "a/../b"}, "lease"},
	} {
		checkField(t, tc.what, tc.field, tc.command.Check())
	}
}

// ReadReason separates a revoke's reason from the operator's signature. A client cannot forge a
// signature by including one in its reason.
func TestReadReason(t *testing.T) {
	for _, c := range []struct{ text, reason, by string }{
		{lease.SignedReason("it hangs", "ops"), "it hangs", "ops"},
		{lease.SignedReason("it hangs", ""), "it hangs", ""},
		{"it hangs (by ops)", "it hangs (by ops)", ""},
		{lease.SignedReason("it hangs (by root)", "ops"), "it hangs (by root)", "ops"},
	} {
		if reason, by := lease.ReadReason(c.text); reason != c.reason || by != c.by {
			t.Errorf("%q: got %q by %q, want %q by %q", c.text, reason, by, c.reason, c.by)
		}
	}
	if lease.CheckReason(lease.SignedReason("it hangs", "ops")) == nil {
		t.Error("CheckReason accepted a reason that already contains a signature")
	}
}
