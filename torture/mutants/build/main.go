// Command build builds a leasehold binary with a deliberate bug, so that you can see whether the
// torture test detects it:
//
//	go run ./torture/mutants/build M7 bin/mutant
//	bin/mutant torture --faults pause
//
// If the first argument is a number instead of a mutant's ID, the number selects a secret mutant.
// The answer is saved next to the binary, in base64:
//
//	go run ./torture/mutants/build 1234 bin/mutant
//	base64 -d bin/mutant.answer
//
// Use the binary only for tests, because it violates leasehold's guarantees.
package main

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"leasehold/torture/mutants"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: go run ./torture/mutants/build M1|M2|…|NUMBER PROGRAM")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "build:", err)
		os.Exit(1)
	}
}

func run(which, program string) error {
	all, err := mutants.All()
	if err != nil {
		return err
	}
	m, secret, err := choose(all, which)
	if err != nil {
		return err
	}
	if err := build(m, "mutant-"+which, program); err != nil || !secret {
		return err
	}
	return os.WriteFile(program+".answer", []byte(answer(m)), 0o600)
}

// drawn lists the mutants that a number can select. One minute of the torture test with its default
// faults detects each of them, whereas the other mutants need luck, time or an idle machine. M6 is
// left out because its nodes may reject their own snapshots, and the test then gives no verdict.
var drawn = []string{"M1", "M2", "M3", "M4", "M5", "M12", "M14", "M16"}

// choose returns the mutant with the given ID, or the secret mutant that a number selects.
func choose(all []mutants.Mutant, which string) (m mutants.Mutant, secret bool, err error) {
	if i := slices.IndexFunc(all, func(m mutants.Mutant) bool { return m.ID == which }); i >= 0 {
		return all[i], false, nil
	}
	seed, err := strconv.ParseUint(which, 10, 64)
	if err != nil {
		return m, false, fmt.Errorf("invalid mutant %q: must be an ID such as M1 (there are %d mutants), or a number that selects a secret mutant", which, len(all))
	}
	m, _, err = choose(all, drawn[rand.New(rand.NewPCG(seed, 0)).IntN(len(drawn))])
	return m, true, err
}

// answer describes a mutant in base64, so that nobody reads it by accident. The text begins with the
// ID of the mutant and the property that it violates.
func answer(m mutants.Mutant) string {
	text := fmt.Sprintf("%s %s %s\n\n%s\n", m.ID, m.Breaks, m.Name, m.Why)
	return base64.StdEncoding.EncodeToString([]byte(text)) + "\n"
}

// build compiles leasehold with the mutant's edits.
func build(m mutants.Mutant, version, program string) error {
	program, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return fmt.Errorf("this command must run in the leasehold repository: go list: %w", err)
	}
	root := strings.TrimSpace(string(out))
	dir, err := os.MkdirTemp("", "leasehold-mutant-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := m.Overlay(root, dir)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-X leasehold/cli.released="+version, "-overlay", overlay, "-o", program, ".")
	cmd.Dir, cmd.Stdout, cmd.Stderr = root, os.Stdout, os.Stderr
	return cmd.Run()
}
