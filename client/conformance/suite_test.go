//go:build unix

package conformance

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// scripts/clients.sh sets these flags. The full tests run dozens of processes against real TTLs, so
// they must not share the machine with other tests.
var (
	full      = flag.Bool("full", false, "run all scenarios, the wrong clients and the contention test")
	driverDir = flag.String("drivers", "", "also test the executable drivers in this `directory`")
)

const moduleRoot = "../.."

// buildDir holds the binaries that the tests build.
var buildDir string

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "conformance-test-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(buildDir)
	_ = flag.Set("test.parallel", "8") // the tests mostly wait; the command line overrides this
	m.Run()
}

func build(name, pkg string, flags ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp(buildDir, "") // parallel tests may use the same name
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	cmd := exec.CommandContext(ctx, "go", slices.Concat([]string{"build", "-buildvcs=false", "-o", path}, flags, []string{pkg})...)
	cmd.Dir = moduleRoot
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	return path, nil
}

var (
	program  = sync.OnceValues(func() (string, error) { return build("leasehold", ".") })
	goDriver = sync.OnceValues(func() (string, error) { return build("go", "./client/internal/driver") })
)

func built(t *testing.T, build func() (string, error)) string {
	t.Helper()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// allDrivers returns the paths of the Go driver and of the drivers that the flag names.
func allDrivers(t *testing.T) []string {
	t.Helper()
	all := []string{built(t, goDriver)}
	if *driverDir == "" {
		return all
	}
	others, _ := filepath.Glob(filepath.Join(*driverDir, "*"))
	if len(others) == 0 {
		t.Fatalf("%s contains no driver", *driverDir)
	}
	return append(all, others...)
}

func scenario(t *testing.T, name string) Scenario {
	t.Helper()
	i := slices.IndexFunc(Scenarios(), func(s Scenario) bool { return s.Name == name })
	if i < 0 {
		t.Fatalf("there is no scenario %q", name)
	}
	return Scenarios()[i]
}

func runScenario(t *testing.T, s Scenario, driver ...string) Result {
	t.Helper()
	var result Result
	config := Config{Program: built(t, program), Driver: driver, Parallel: 1}
	if err := Run(t.Context(), config, []Scenario{s}, func(r Result) { result = r }); err != nil {
		t.Fatal(err)
	}
	if result.Inconclusive != "" {
		t.Fatalf("inconclusive: %s\n%s", result.Inconclusive, explain(result))
	}
	return result
}

func explain(r Result) string {
	timeline := r.Timeline[max(len(r.Timeline)-60, 0):]
	return strings.Join(slices.Concat([]string{r.Failure}, timeline, r.Stderr), "\n")
}

func TestClients_PassEveryScenario(t *testing.T) {
	scenarios := Scenarios()
	if !*full {
		scenarios = []Scenario{scenario(t, "refusals"), scenario(t, "lost-acquire-response"), scenario(t, "cancel-race"), scenario(t, "observe")}
	}
	for _, driver := range allDrivers(t) {
		for _, s := range scenarios {
			t.Run(filepath.Base(driver)+"/"+s.Name, func(t *testing.T) {
				t.Parallel()
				if r := runScenario(t, s, driver); r.Failure != "" || r.Skipped != "" {
					t.Error(r.Skipped + explain(r))
				}
			})
		}
	}
}

func TestOptionalScenarios_AreSkippedUnlessTheDriverOffersThem(t *testing.T) {
	for _, name := range []string{"slots", "first-request", "acquire-leader-paused", "dead-connections", "overloaded"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := runScenario(t, scenario(t, name), "sh", "-c", `read -r line; echo '{"id":1,"type":"ready"}'; read -r line`)
			if r.Skipped == "" || r.Failure != "" {
				t.Errorf("the scenario was not skipped:\n%s", explain(r))
			}
		})
	}
}
