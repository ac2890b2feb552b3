package check_test

import (
	"fmt"
	"time"

	"leasehold/torture/check"
	"leasehold/torture/history"
)

// Two clients are granted the same lease within half a second, although its TTL is one second. The
// responses alone prove the violation, so the check needs no log.
func ExampleCheck() {
	rec := history.NewRecorder(nil) // pass a file instead of nil to save the history
	rec.Add(history.Operation{
		Client: "c1", Kind: history.Acquire, Name: "jobs/x", Holder: "c1", RequestID: "r1", TTL: time.Second,
		Call: 0, Return: 10 * time.Millisecond, Outcome: history.OK, Answer: history.Answer{Token: 5},
	})
	rec.Add(history.Operation{
		Client: "c2", Kind: history.Acquire, Name: "jobs/x", Holder: "c2", RequestID: "r1", TTL: time.Second,
		Call: 20 * time.Millisecond, Return: 500 * time.Millisecond, Outcome: history.OK, Answer: history.Answer{Token: 8},
	})

	report := check.Check(rec.History(), check.DefaultParams())
	fmt.Println(report.Verdict, int(report.Verdict))
	fmt.Println(report.Of("P8").Violations[0].What)
	fmt.Println(report.Of("P4").Status, "|", report.Of("P14").Status, "|", report.Of("P14").Note)
	// Output:
	// violated 1
	// token 8 of jobs/x was acknowledged at 0.500s, although token 5 could not expire before 0.980s
	// ok | not checked | the history has no log
}
