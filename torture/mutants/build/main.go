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

// drawn are the mutants that a number can draw: those that a minute of torture shows
// without a choice of faults. The others take luck, time, or an idle machine.
// M6 is not among them: its nodes may refuse the snapshots that they have taken of a state
// that has gone wrong, and then there is no verdict.
var drawn = []string{"M1", "M2", "M3", "M4", "M5", "M12", "M14", "M16"}

// choose takes the mutant of that name, or the one that a number draws.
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

// answer says which mutant it is, not to be read at a glance. Its first words are the
// mutant and the property that it breaks.
func answer(m mutants.Mutant) string {
	text := fmt.Sprintf("%s %s %s\n\n%s\n", m.ID, m.Breaks, m.Name, m.Why)
	return base64.StdEncoding.EncodeToString([]byte(text)) + "\n"
}

// build compiles leasehold from the sources as the mutant has them.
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
