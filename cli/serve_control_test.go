package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
)

func TestServe_LabControl_RequiresLabLoopbackAndAnExecutableFile(t *testing.T) {
	const script = " --lab --lab-control ../scripts/cluster.sh"
	const local = "--address 127.0.0.1:1"
	// The test only parses the flags, so nothing listens on these addresses.
	for flags, want := range map[string]string{
		local + script:                                 "",
		"--address [::1]:1" + script:                   "",
		"--address localhost:1" + script:               "",
		local + " --bind 127.0.0.2:1" + script:         "",
		local + " --lab-control ../scripts/cluster.sh": "--lab-control requires --lab",
		local + " --lab-manual":                        "--lab-manual requires --lab",

		"--address 192.0.2.1:1" + script:                    "loopback only, but --address is 192.0.2.1:1",
		"--address 192.0.2.1:1 --insecure" + script:         "loopback only, but --address is 192.0.2.1:1",
		"--address 192.0.2.1:1 --bind 127.0.0.1:1" + script: "loopback only, but --address is 192.0.2.1:1",
		"--address localhost.example:1" + script:            "loopback only, but --address is localhost.example:1",
		local + " --bind 0.0.0.0:1" + script:                "loopback only, but --bind is 0.0.0.0:1",
		local + " --bind [::]:1" + script:                   "loopback only, but --bind is [::]:1",
		local + " --bind :1" + script:                       "loopback only, but --bind is :1",
		local + " --bind host.example:1" + script:           "loopback only, but --bind is host.example:1",

		local + " --lab --lab-control ../scripts":   "must be an executable file",
		local + " --lab --lab-control ../README.md": "must be an executable file",
		local + " --lab --lab-control sh":           `invalid --lab-control "sh": no such file`, // PATH is not searched
	} {
		f, err := parseServe(t, "--id n1 --data d "+flags)
		if want != "" {
			if _, ok := errors.AsType[*usageError](err); !ok || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want a usage error with %q", flags, err, want)
			}
		} else if _, missing := os.Stat(f.labControl); err != nil || missing != nil || !filepath.IsAbs(f.labControl) {
			t.Errorf("%s: got %q, %v, want the absolute path of the script", flags, f.labControl, err)
		}
	}
}

func TestLabNotes_LocalClusterReportsOnlyActiveFaults(t *testing.T) {
	for _, c := range []struct {
		status wire.Status
		want   int
	}{
		{wire.Status{Lab: true}, 1},
		{wire.Status{Lab: true, Control: true}, 0},
		{wire.Status{Lab: true, Control: true, Faults: []wire.Fault{{ID: "f1"}}}, 1},
	} {
		if notes := labNotes(c.status); len(notes) != c.want {
			t.Errorf("%+v: got the notes %q, want %d", c.status, notes, c.want)
		}
	}
}

func TestServe_LabCut_RequiresLabAndOtherNodes(t *testing.T) {
	for flags, want := range map[string]string{
		"--lab-cut n2":          "--lab-cut requires --lab",
		"--lab --lab-cut n2,n1": "invalid --lab-cut: peers contains n1",
		"--lab --lab-cut n2,":   `invalid --lab-cut: peers contains ""`,
	} {
		_, err := parseServe(t, "--id n1 --data d --address 127.0.0.1:1 "+flags)
		if _, ok := errors.AsType[*usageError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want a usage error with %q", flags, err, want)
		}
	}
}
