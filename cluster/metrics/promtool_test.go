package metrics_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// promtool accepts the metrics and the alert rules, and the alerts fire when they should. For each
// alert, testdata/alerts_test.yml has the series of a cluster with that problem.
func TestPromtool(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("NOT CHECKED: metrics and alerts, because promtool is not installed")
	}
	check := func(input string, arguments ...string) string {
		c := exec.Command("promtool", arguments...)
		c.Stdin = strings.NewReader(input)
		out, err := c.CombinedOutput()
		if err != nil {
			t.Errorf("promtool %q: %v\n%s", arguments, err, out)
		}
		return string(out)
	}
	if said := check(everyMetric(t), "check", "metrics"); said != "" {
		t.Error(said)
	}
	for verb, file := range map[string]string{"check": "../../deploy/alerts.yml", "test": "testdata/alerts_test.yml"} {
		// This call tells Go's test cache that the result depends on the file.
		if _, err := os.Stat(file); err != nil {
			t.Fatal(err)
		}
		check("", verb, "rules", file)
	}
}
