package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestLog_BackslashCannotEndOrExtendAField(t *testing.T) {
	for _, tc := range []struct {
		value any
		want  string
	}{
		{`a b\`, `"a b\\"`},
		{`x\" key=root`, `"x\\\" key=root"`},
		{errors.New(`no "a\b"`), `"no \"a\\b\""`},
		{hclog.Fmt("%s", `a b\`), `"a b\\"`},
		{"plain", `plain`},
	} {
		var out strings.Builder
		root := quotingLogger{hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})}
		log := root.ResetNamed("n1").Named("http").With("a", tc.value)
		log.Debug("hidden")
		log.Info("admin", "b", tc.value, "index", 7)
		if want := "[INFO]  n1.http: admin: a=" + tc.want + " b=" + tc.want + " index=7\n"; out.String() != want {
			t.Errorf("got  %swant %s", &out, want)
		}
	}
}
