package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"leasehold/torture/mutants"
)

// movableWallClock puts the client's wall clock two hours ahead while the file $JUMP_FILE exists.
var movableWallClock = mutants.Mutant{Edits: []mutants.Edit{
	{File: "client/suspend.go", Before: "import (\n", After: "import (\n\"os\"\n"},
	{File: "client/suspend.go", Before: "newClock(time.Time.UnixNano, boottime.Now)", After: `newClock(func(now time.Time) int64 {
		if _, err := os.Stat(os.Getenv("JUMP_FILE")); err == nil {
			now = now.Add(2 * time.Hour)
		}
		return now.UnixNano()
	}, boottime.Now)`},
}}

// The server notices nothing and the TTL is long, so only the jump can end the job.
func TestExec_JumpOfTheWallClock_EndsTheJob(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := movableWallClock.Overlay(root, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if testing.Short() {
		t.Skip("builds the program")
	}
	program := filepath.Join(t.TempDir(), "leasehold")
	if out, err := exec.Command("go", "build", "-C", root, "-buildvcs=false", "-overlay", overlay, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, command := range []string{"exec", "elect"} {
		t.Run(command, func(t *testing.T) {
			s, jump := startSingleNode(t), filepath.Join(t.TempDir(), "jump")
			env := asLeasehold(s.address, "JUMP_FILE="+jump)
			p := launchCommand(t, env, program, command, "--ttl", "1h", "a", "--", "sh", "-c", stubborn["ignores TERM"])
			p.line(t)
			guard := p.guard(t)
			if err := os.WriteFile(jump, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			p.logs(t, "jump of the wall clock", 1)
			for limit := time.Now().Add(testTimeout); alive(guard); elapse(5 * time.Millisecond) {
				if time.Now().After(limit) {
					t.Fatalf("the job is still running %v after the jump", testTimeout)
				}
			}
			if command == "exec" && p.code(t) != exitLost {
				t.Errorf("exit code %d, want %d", p.code(t), exitLost)
			}
		})
	}
}
