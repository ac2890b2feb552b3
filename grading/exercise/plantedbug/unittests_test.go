package plantedbug

import (
	"slices"
	"testing"
)

func TestExplainFailedTest_ShowsEntriesWithoutDrawsOrAddresses(t *testing.T) {
	f := explainFailedTest("lease", []byte(`--- FAIL: TestTable_AgreesWithModel (0.10s)
    random_test.go:159: [rapid] failed after 3 tests: the lease is wrong
        To reproduce, specify -run="TestTable_AgreesWithModel" -rapid.seed=4
        Failed test output:
    random_test.go:170: [rapid] draw steps: 2
    random_test.go:178: entry 1: Release Name=a → ok
    random_test.go:182: the lease is {Grant:0x271d745b4190}
FAIL
`))
	if want := []string{"entry 1: Release Name=a → ok", "the lease is {Grant:…}"}; !slices.Equal(f.Story, want) {
		t.Errorf("got the story %q, want %q", f.Story, want)
	}
}

func TestExplainFailedTest_NamesTheRule(t *testing.T) {
	for message, want := range map[string]int{
		"your table: ok\n a correct table: refused: token belongs to another holder":                     ruleEndedToken,
		"your table: refused: lease is lost\n a correct table: refused: token belongs to another holder": ruleUnchanged,
		"your table: ok\n a correct table: refused: token is stale":                                      ruleFencing,
		"your table: ok: token 6\n a correct table: refused: request has ended":                          ruleRetry,
		"entry 3: Write Register=a Value=late → ok\n the hash is wrong":                                  ruleUnchanged,
		"the restored table has hash 1, want 2":                                                          ruleSnapshot,
		"the expiry of a was due at 2s, but was proposed 1s early":                                       ruleNeverEarly,
		"the expiry of a was due at 2s, but was proposed 1s late":                                        ruleNeverLate,
	} {
		if f := explainFailedTest("lease", []byte("--- FAIL: TestScripts (0s)\n "+message+"\n")); f.Rule != want {
			t.Errorf("%q: got rule %d, want %d", message, f.Rule, want)
		}
	}
}

func TestExplainFailedTest_BlamesTheTakeoverOnlyForShortTimers(t *testing.T) {
	for message, want := range map[string]int{
		"was proposed 5ms early": ruleTakeover,
		"was proposed 5ms late":  ruleNeverLate,
		"was never proposed":     ruleNeverLate,
	} {
		output := "--- FAIL: TestKeeper_Begin_RestartsTimersExactly (0s)\n the expiry of a " + message + "\n"
		if f := explainFailedTest("cluster/expiry", []byte(output)); f.Rule != want {
			t.Errorf("%q: got rule %d, want %d", message, f.Rule, want)
		}
	}
}
