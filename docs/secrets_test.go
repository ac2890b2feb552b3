package docs_test

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// A user may run the commands of operate/security.md in a clone.
func TestIgnoreFiles_ExcludeTheSecretsOfTheManual(t *testing.T) {
	for file, anyDirectory := range map[string]string{".gitignore": "", ".dockerignore": "**/"} {
		patterns := strings.Fields(readFile(t, "../"+file))
		for _, secret := range []string{"ca-key.pem", "10.0.0.1-key.pem", "key.pem", "node.keys", "operator.key"} {
			if !slices.Contains(patterns, anyDirectory+"*"+path.Ext(secret)) {
				t.Errorf("%s does not exclude %s", file, secret)
			}
		}
	}
}
