package segments

import (
	"log"
	"os"
)

// raft-wal imports a package (coreos/pkg/capnslog) that redirects the standard logger of the whole
// program. This function restores the default settings.
func init() {
	log.SetOutput(os.Stderr)
	log.SetFlags(log.LstdFlags)
}
