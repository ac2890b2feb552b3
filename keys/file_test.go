package keys

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/reload"
)

func isGone(k *Key) bool { return k.InForce().Err() != nil }

// A key that was taken out of the file ends within 2 s, whoever uses it learns that, and
// the others go on being the same.
func TestFile_FollowsTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keys")
		secrets := make(map[string]string)
		for name, may := range map[string][]string{"ops": {"admin"}, "nightly": {"write", "jobs/"}} {
			_, secret, err := Add(path, name, may...)
			if err != nil {
				t.Fatal(err)
			}
			secrets[name] = secret
		}
		f, err := Open(path, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		ops, nightly := f.Ring().Find(secrets["ops"]), f.Ring().Find(secrets["nightly"])
		if ops == nil || nightly == nil || nightly.May() != "write jobs/" {
			t.Fatalf("the keys that were added are not there: %v, %v", ops, nightly)
		}

		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		without := withoutLines(string(text), "nightly")
		if err := os.WriteFile(path, []byte(without), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if f.Ring().Find(secrets["nightly"]) != nil || !isGone(nightly) {
			t.Error("the key that was taken out still works after 2 s")
		}
		if f.Ring().Find(secrets["ops"]) != ops || isGone(ops) {
			t.Error("the key that stayed is another one now")
		}
		if err := os.WriteFile(path, []byte(strings.Replace(without, "admin", "read", 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if now := f.Ring().Find(secrets["ops"]); now == nil || now.Role != Read || !isGone(ops) {
			t.Errorf("ops may only read now, and has %v; the admin is gone: %v", now, isGone(ops))
		}
	})
}

// A file that is broken, empty or missing changes nothing, and is complained about once.
func TestFile_Broken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keys")
		_, secret, err := Add(path, "ops", "admin")
		if err != nil {
			t.Fatal(err)
		}
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex // guards log
		var log bytes.Buffer
		f, err := Open(path, hclog.New(&hclog.LoggerOptions{Output: &log, Mutex: &mu}))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		for _, breakIt := range []func() error{
			func() error { return os.WriteFile(path, good[:len(good)-5], 0o600) },
			func() error { return os.WriteFile(path, nil, 0o600) },
			func() error { return os.Remove(path) },
		} {
			if err := breakIt(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * reload.Period)
			synctest.Wait()
			if k := f.Ring().Find(secret); k == nil || isGone(k) {
				t.Error("a broken file has ended a key")
			}
			mu.Lock()
			if lines := strings.Count(log.String(), "\n"); lines != 1 || !strings.Contains(log.String(), "[ERROR]") {
				t.Errorf("one line should tell of it, the log has %d: %s", lines, &log)
			}
			log.Reset()
			if f.Failures() == 0 {
				t.Error("nobody counts that")
			}
			mu.Unlock()
		}
		if n := f.Failures(); n != 30 {
			t.Errorf("of 30 looks %d count as failed", n)
		}
	})
}

// Add never touches what stands there, and says so where it cannot add.
func TestAdd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(path, []byte("# mine, without an end of line"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, secret, err := Add(path, "a", "read")
	if err != nil {
		t.Fatal(err)
	}
	if name, random, _ := strings.Cut(secret, "."); name != "a" || len(random) < 26 {
		t.Errorf("the key is %q; it must be the name and 128 bits, which are 26 characters", secret)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), secret) || !strings.HasPrefix(string(text), "# mine, without an end of line\na ") {
		t.Errorf("the file is now:\n%s", text)
	}
	for _, c := range []struct {
		name, want string
		may        []string
	}{
		{"a", "already has a key named a", []string{"read"}},
		{"b c", "invalid key name", []string{"read"}},
		{"b", "the permission must be", nil},
		{"b", "the permission must be", []string{"read", "jobs/"}},
		{"b", "the prefix is empty", []string{"write", ""}}, // as of a variable that is not set
	} {
		if _, _, err := Add(path, c.name, c.may...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: got %v, want %q", c.name, c.may, err, c.want)
		}
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, text) {
		t.Errorf("a refused key has changed the file: %v\n%s", err, after)
	}
}

// Of those who add a key of one name at the same time one succeeds, also if there was no file,
// and no key of another name is lost.
func TestAdd_AtTheSameTime(t *testing.T) {
	for range 10 {
		path := filepath.Join(t.TempDir(), "keys")
		var adding sync.WaitGroup
		var twice atomic.Int32
		for i := range 8 {
			adding.Go(func() {
				if _, _, err := Add(path, "twice", "read"); err == nil {
					twice.Add(1)
				}
				if _, _, err := Add(path, fmt.Sprint("k", i), "read"); err != nil {
					t.Error(err)
				}
			})
		}
		adding.Wait()
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if ring, err := Parse(text); err != nil || len(ring.byName) != 9 || twice.Load() != 1 {
			t.Fatalf("%d have added the same name; the file: %v\n%s", twice.Load(), err, text)
		}
	}
}

// withoutLines gives the text without those that begin with a name.
func withoutLines(text, name string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, name) {
			kept.WriteString(line)
		}
	}
	return kept.String()
}
