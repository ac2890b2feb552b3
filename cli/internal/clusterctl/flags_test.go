package clusterctl

import (
	"os"
	"runtime"
	"strings"
	"testing"
)

func TestServeFlags_AddsOnlyTheLabFlagsThatAreSafe(t *testing.T) {
	c := new(cluster)
	c.executable, _ = os.Executable()
	none, both := "--fast-failover=false", "--fast-failover=false --lab --lab-control "+c.executable
	for flags, added := range map[string]string{
		"":                                    both,
		"--lab":                               both,
		"--lab-seed 3":                        both,
		"--lab=false --lab":                   both,
		"--bind 127.0.0.2:1":                  both,
		"--bind=[::1]:1":                      both,
		"--bind 0.0.0.0:1 --bind localhost:1": both,
		"--lab=false":                         none,
		"--lab -lab=0":                        none,
		"--bind 0.0.0.0:1":                    none,
		"--lab -bind=:1":                      none,
		"--bind [::]:1":                       none,
		"--bind 127.example:1":                none,
		"--address 192.0.2.1:1":               none,
	} {
		if got, want := c.serveFlags(settings{flags: strings.Fields(flags)}).String(), strings.TrimSpace(added+" "+flags); got != want {
			t.Errorf("with %q the flags are %q, want %q", flags, got, want)
		}
	}
}

func TestSettings_KeepTheFormatOfTheirFile(t *testing.T) {
	const file = "/home/a b\x00/bin/leasehold\x00true\x00--max-waiters 7\x00make cluster\x001f2e\x00"
	d := directory{dir: t.TempDir()}
	if err := d.write("n1.flags", file); err != nil {
		t.Fatal(err)
	}
	s, ok := d.loadSettings("n1")
	if !ok || s.workDir != "/home/a b" || s.binary != "/bin/leasehold" || !s.fastFailover || s.flags.value("max-waiters") != "7" {
		t.Fatalf("loadSettings returned %+v, %v, want the settings in %q", s, ok, file)
	}
	if err := d.saveSettings("n2", s); err != nil || d.text("n2.flags") != file {
		t.Errorf("saveSettings wrote %q (error %v), want %q", d.text("n2.flags"), err, file)
	}
}

func TestSettings_KeepThePermissionsOfTheirFile(t *testing.T) {
	d := directory{dir: t.TempDir()}
	if err := os.WriteFile(d.path("n1.flags"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := d.saveSettings("n1", settings{}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(d.path("n1.flags")); err != nil || runtime.GOOS != "windows" && info.Mode() != 0o600 {
		t.Errorf("the saved file is %v (error %v), want the permissions 600", info, err)
	}
}
