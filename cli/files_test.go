package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
)

// Commands read a file only up to a size limit, so /dev/zero does not exhaust the memory.
func TestRun_EndlessFile_IsAUsageError(t *testing.T) {
	for _, line := range []string{
		"list --key-file /dev/zero",
		"list --ca /dev/zero",
		"fault --schedule /dev/zero",
		"key --keys /dev/zero nightly read",
	} {
		if r := run(t, unusedAddress(t), strings.Fields(line)...); r.code != exitUsage {
			t.Errorf("%s: got exit code %d and stderr %q, want a usage error", line, r.code, r.stderr)
		}
	}
}

// The files of the hosts "ca" and "n1-key" would collide with the files of the CA and of n1. "a b"
// is not a host name.
func TestCert_RefusesInvalidHosts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	for _, host := range []string{"ca", "n1-key", "a b"} {
		run(t, "", "cert", "--out", dir, host).expect(t, exitUsage, "", host)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the output directory was created, although every host was refused")
	}
}

func TestReadKey_TreatsFileAndVariableAlike(t *testing.T) {
	const key = "nightly.SECRET"
	file := filepath.Join(t.TempDir(), "key")
	for text, wantErr := range map[string]string{
		key:                     "",
		key + "\n":              "",
		"\ufeff" + key + "\r\n": "",
		"\n " + key + " \n\n":   "",
		key + "\n" + key:        "has several lines",
		`"` + key + `"`:         `contains the character '"'`,
		key + "\u200b":          `contains the character '\u200b'`,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for source, name := range map[string]string{"--key-file: " + file: file, keyVariable: ""} {
			got, err := readKey(t.Context(), "--key-file", name, func(string) string { return text })
			switch {
			case wantErr == "" && (err != nil || got != key):
				t.Errorf("%q in %s: got %q, %v, want %q", text, source, got, err, key)
			case wantErr != "" && (err == nil || !strings.Contains(err.Error(), source+" "+wantErr) || strings.Contains(err.Error(), "SECRET")):
				t.Errorf("%q in %s: got %v, want %q without the key", text, source, err, wantErr)
			}
		}
	}
	run(t, unusedAddress(t), "list", "--key-file", os.DevNull).expect(t, exitUsage, "", os.DevNull+" is empty")
}

// fromPowerShell returns ASCII text as the > of Windows PowerShell writes it.
func fromPowerShell(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text+"\r\n", ""), "\x00") + "\x00"
}

func TestReadKey_ReadsAFileFromPowerShell(t *testing.T) {
	const key = "nightly.SECRET"
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(fromPowerShell(key)), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readKey(t.Context(), "--key-file", file, nil); got != key || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, key)
	}
}

func TestRun_VariablesFilledFromFiles(t *testing.T) {
	dir := t.TempDir()
	run(t, "", "cert", "--out", dir, "n1").expect(t, exitDone, "n1.pem", "")
	values := map[string]string{serversVariable: "n1:8001", keyVariable: "a.b", caVariable: filepath.Join(dir, "ca.pem")}
	p := &program{env: func(name string) string { return "\ufeff" + values[name] + "\r\n" }}
	cfg := client.Config{Servers: p.addresses(newAccess())}
	if err := p.addCredentials(&urfave.Context{Context: t.Context()}, new(credentials), &cfg); err != nil || cfg.Servers[0] != "n1:8001" || cfg.Key != "a.b" || cfg.TLS == nil {
		t.Errorf("got the configuration %+v and error %v, want the values without byte-order mark and line ending", cfg, err)
	}
	run(t, "\xff\xfe1", "list").expect(t, exitUsage, "", serversVariable+" is encoded in UTF-16")
}

func TestCert_ReportsTheExpiryOfItsCA(t *testing.T) {
	const year = 365 * 24 * time.Hour
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		if r := run(t, "", "cert", "--out", dir, "n1"); r.code != exitDone || strings.Contains(r.stderr, "less than a year") {
			t.Fatalf("with a new CA, cert returned %+v, want success without a warning", r)
		}
		time.Sleep(9*year + time.Hour)
		run(t, "", "cert", "--out", dir, "n1").expect(t, exitDone, "n1.pem", "is valid for less than a year")
		time.Sleep(year)
		run(t, "", "cert", "--out", dir, "n2").expect(t, exitError, "", "has expired")
		if _, err := os.Stat(filepath.Join(dir, "n2.pem")); err == nil {
			t.Error("an expired certificate was written")
		}
	})
}
