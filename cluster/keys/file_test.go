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

	"leasehold/internal/reload"
)

func isGone(k *Key) bool { return k.InForce().Err() != nil }

// A key that is removed from the file or changed becomes invalid within 2 seconds, and its InForce
// context is canceled. The other keys are not affected.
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
			t.Fatalf("Find returned %v and %v, want the two keys that were added", ops, nightly)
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
			t.Error("the removed key still works after 2s")
		}
		if f.Ring().Find(secrets["ops"]) != ops || isGone(ops) {
			t.Error("the reload replaced or invalidated the unchanged key")
		}
		if err := os.WriteFile(path, []byte(strings.Replace(without, "admin", "read", 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if now := f.Ring().Find(secrets["ops"]); now == nil || now.Role != Read || !isGone(ops) {
			t.Errorf("after the change to read, ops has the key %v (old key invalidated: %v), want a read key and true", now, isGone(ops))
		}
	})
}

// If the file becomes corrupt, empty or missing, the keys stay valid and the error is logged once.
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
				t.Error("a broken file invalidated a key")
			}
			mu.Lock()
			if lines := strings.Count(log.String(), "\n"); lines != 1 || !strings.Contains(log.String(), "[ERROR]") {
				t.Errorf("the log has %d lines, want one error: %s", lines, &log)
			}
			log.Reset()
			if f.Failures() == 0 {
				t.Error("Failures returned 0 after failed reloads")
			}
			mu.Unlock()
		}
		if n := f.Failures(); n != 30 {
			t.Errorf("Failures returned %d after 30 failed polls, want 30", n)
		}
	})
}

// Add appends a key and preserves the existing contents. If it cannot add the key, it returns an
// error and leaves the file unchanged.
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
		t.Errorf("want the old contents and a new line without the secret, got:\n%s", text)
	}
	for _, c := range []struct {
		name, want string
		may        []string
	}{
		{"a", "already has a key named a", []string{"read"}},
		{"b c", "invalid key name", []string{"read"}},
		{"b", "the permission must be", nil},
		{"b", "the permission must be", []string{"read", "jobs/"}},
		{"b", "the prefix is empty", []string{"write", ""}}, // as from an unset shell variable
	} {
		if _, _, err := Add(path, c.name, c.may...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: got %v, want %q", c.name, c.may, err, c.want)
		}
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, text) {
		t.Errorf("a refused key has changed the file: %v\n%s", err, after)
	}
}

func TestFileInUTF16_IsReadButNotChanged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	text := []byte("\xff\xfe" + strings.Join(strings.Split("a read "+hash("a.1")+"\r\n", ""), "\x00") + "\x00")
	if ring, err := Parse(text); err != nil || ring.Find("a.1") == nil {
		t.Errorf("Parse returned %+v, %v; want the key a", ring, err)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Add(path, "b", "read"); err == nil || !strings.Contains(err.Error(), "is encoded in UTF-16") {
		t.Errorf("Add returned %v, want an error that names the encoding", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, text) {
		t.Errorf("Add has changed the file to %q, %v", after, err)
	}
}

// If concurrent calls add the same name, exactly one succeeds, even if the file did not exist. No
// key with another name is lost.
func TestAdd_ConcurrentCalls(t *testing.T) {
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
			t.Fatalf("%d calls added the same name (parse error: %v), want 1 call and 9 keys in the file:\n%s", twice.Load(), err, text)
		}
	}
}

// withoutLines returns text without the lines that begin with name.
func withoutLines(text, name string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, name) {
			kept.WriteString(line)
		}
	}
	return kept.String()
}
