package certs

import (
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"time"
)

func contents(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func utf16(ascii string) string {
	return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

// The CA that matters is the second of two concatenated files, where it could be lost unnoticed.
func TestPEM_AcceptsFilesAsEditorsSaveThem(t *testing.T) {
	for name, save := range map[string]func(string) string{
		"byte-order mark":  func(s string) string { return "\ufeff" + s },
		"UTF-16":           utf16,
		"CRLF":             func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"CR":               func(s string) string { return strings.ReplaceAll(s, "\n", "\r") },
		"no final newline": strings.TrimSpace,
		"mark, no newline": func(s string) string { return "\ufeff" + strings.TrimSpace(s) },
		"blank lines":      func(s string) string { return strings.ReplaceAll(s, "\n", "\n\n") },
		"indentation":      func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"text around":      func(s string) string { return "subject=CN = n1\n# a comment\n" + s + "----\n" },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			f, other := create(t, dir, "n1"), create(t, t.TempDir(), "n1")
			bundle := save(contents(t, other.CA)) + save(contents(t, f.CA))
			for _, file := range []string{f.Cert, f.Key, f.CA, strings.TrimSuffix(f.CA, ".pem") + "-key.pem"} {
				write(t, file, save(contents(t, file)))
			}
			create(t, dir, "n2")
			write(t, f.CA, bundle)
			open(t, f)
		})
	}
}

func TestPEM_ErrorsNameTheCause(t *testing.T) {
	f := create(t, t.TempDir(), "n1")
	cert, key, ca := contents(t, f.Cert), contents(t, f.Key), contents(t, f.CA)
	f.Cert, f.Key, f.CA = "CERT", "KEY", "CA"
	lines := strings.SplitAfter(ca, "\n")
	der, _ := pem.Decode([]byte(ca))
	for _, c := range []struct{ cert, key, ca, want string }{
		{cert, key, ca + utf16(ca), "mixes UTF-8 and UTF-16"},
		{cert, key, utf16(ca) + ca, "mixes UTF-8 and UTF-16"},
		{cert, key, utf16(ca) + "\n" + utf16(ca), "mixes UTF-8 and UTF-16"},
		{cert, key, string(der.Bytes), "CA: the file is binary (DER"},
		{cert, key, "\n" + lines[0] + "?" + strings.Join(lines[1:], "") + ca, "CA: line 2: the PEM block that begins here is damaged"},
		{cert, key, lines[0] + lines[1] + ca, "CA: line 1: the PEM block that begins here is damaged"},
		{cert, key, lines[0] + strings.Join(lines[2:], "") + ca, "CA: line 1: invalid certificate"},
		{cert, key, ca + lines[0] + lines[1], "has no END line"},
		{cert, key, "#" + ca + ca, "needs a BEGIN line and an END line"},
		{cert, key, strings.ReplaceAll(ca, "\n", " "), "CA: line 1: a PEM block needs a BEGIN line"},
		{cert, key, strings.ReplaceAll(ca, " CERTIFICATE", " TRUSTED CERTIFICATE") + ca, "TRUSTED CERTIFICATE is not supported"},
		{cert, key, "# " + strings.ReplaceAll(ca, "\n", "\n# "), "CA: the file contains no PEM certificate"},
		{cert, cert, ca, "KEY: the file contains no PEM private key"},
		{cert, strings.ReplaceAll(key, "PRIVATE KEY", "ENCRYPTED PRIVATE KEY"), ca, "KEY: the private key is protected by a password"},
		{cert, strings.Replace(key, "-\n", "-\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1), ca, "KEY: the private key is protected by a password"},
	} {
		if _, err := f.read([]byte(c.cert), []byte(c.key), []byte(c.ca), time.Now()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}
