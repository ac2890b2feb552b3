package keys

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

func sum(secret string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(secret))) }

// Parse accepts comments, empty lines, any spacing and a byte-order mark.
func TestParse(t *testing.T) {
	ring, err := Parse([]byte("\ufeff# name may\n\nops admin " + sum("ops.1") +
		"\nnightly\twrite  jobs/ " + strings.ToUpper(sum("nightly.2")) + " # Anna\r\nall.names write " + sum("all.names.3") + "\ngrafana read " + sum("grafana.4")))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		secret, may string
		own, other  bool // whether the key may write to jobs/a and to other/a
	}{
		{"ops.1", "admin", true, true},
		{"nightly.2", "write jobs/", true, false},
		{"all.names.3", "write", true, true},
		{"grafana.4", "read", false, false},
	} {
		k := ring.Find(c.secret)
		if k == nil {
			t.Fatalf("%s was not found", c.secret)
		}
		if k.May() != c.may || k.MayWrite("jobs/a") != c.own || k.MayWrite("other/a") != c.other {
			t.Errorf("%s has the permission %q (jobs/a: %v, other/a: %v), want %+v", c.secret, k.May(), k.MayWrite("jobs/a"), k.MayWrite("other/a"), c)
		}
	}
	for _, wrong := range []string{"", ".", "ops", "ops.", "ops.2", "ops.1 ", "nightly.1", "nobody.1", "OPS.1", sum("ops.1"), "ops." + sum("ops.1")} {
		if k := ring.Find(wrong); k != nil {
			t.Errorf("Find(%q) returned the key %s, want nil", wrong, k.Name)
		}
	}
}

// The error for an invalid file names the line and the cause.
func TestParse_Broken(t *testing.T) {
	good := "ops admin " + sum("ops.1") + "\n"
	for _, c := range []struct{ text, want string }{
		{"", "the file contains no keys"},
		{"# nothing\n\n", "the file contains no keys"},
		{good + "nightly", "line 2 has too few fields (1)"},
		{good + "nightly write " + sum("x")[:63], "line 2: nightly: the last field must be the SHA-256"},
		{good + "nightly write " + sum("x") + "0", "line 2: nightly: the last field must be the SHA-256"},
		{good + "nightly write nightly.K3AB", "line 2: nightly: the last field must be the SHA-256"},
		{good + "nightly owner " + sum("x"), `line 2: nightly: the permission must be read, write, write PREFIX or admin, not "owner"`},
		{good + "nightly read jobs/ " + sum("x"), `not "read jobs/"`},
		{good + "nightly write a b " + sum("x"), `not "write a b"`},
		{good + "nightly write /jobs " + sum("x"), `invalid prefix "/jobs"`},
		{good + "night/ly read " + sum("x"), `invalid key name "night/ly"`},
		{good + "\n" + good, "line 3: ops is already defined on line 1"},
		{good + "o\x00p\x00", "line 2 is encoded in UTF-16"},
	} {
		if _, err := Parse([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.text, err, c.want)
		}
	}
}

func TestRing_NodeCredential_DependsOnTheKeysAlone(t *testing.T) {
	credential := func(text string) string {
		ring, err := Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return ring.NodeCredential()
	}
	ops, job := "ops admin "+sum("ops.1"), "job write jobs/ "+sum("job.2")
	want := credential(ops + "\n" + job)
	// Nodes of different versions compare the value, so it must never change.
	if released := sum("leasehold node credential\n" + job + "\n" + ops + "\n"); want != released {
		t.Errorf("the credential is %s, want %s", want, released)
	}
	if got := credential("\ufeff# comment\r\n" + job + "\r\n  " + ops + "\r\n"); got != want {
		t.Error("the layout of the file changes the credential")
	}
	for _, other := range []string{ops, job, ops + "\n" + strings.Replace(job, "jobs/", "", 1)} {
		if credential(other) == want {
			t.Errorf("%q has the same credential", other)
		}
	}
}

func TestRing_Proofs_DependOnTheAdminKeysAndTheSubject(t *testing.T) {
	proofs := func(text, subject string) []string {
		ring, err := Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return ring.Proofs(subject)
	}
	file := "ops admin " + sum("ops.1") + "\njob write " + sum("job.2") + "\n"
	const want = "5d9675c155bc916a585fcbd517651be2" // Nodes of different versions compare the value.
	if got := proofs(file, "a"); len(got) != 1 || got[0] != want {
		t.Errorf("the proofs are %v, want only %s", got, want)
	}
	if proofs(file, "b")[0] == want {
		t.Error("another subject has the same proof")
	}
	for i := range 100 {
		file += fmt.Sprintf("user%d admin %s\n", i, sum(fmt.Sprint(i)))
	}
	if got := proofs(file, "a"); len(got) != maxProofs || got[0] != want {
		t.Errorf("101 admin keys have the proofs %v, want %d that begin with %s", got, maxProofs, want)
	}
}

func TestParse_LineEndingsAndConcatenatedFiles(t *testing.T) {
	first, second := "a read "+hash("a.1")+" # a comment", "b read "+hash("b.2")
	for _, between := range []string{"\r", "\r\n", "\r\n\ufeff"} {
		if r, err := Parse([]byte(first + between + second)); err != nil || r.Find("a.1") == nil || r.Find("b.2") == nil {
			t.Errorf("with %q between two keys: got %+v, %v", between, r, err)
		}
	}
}
