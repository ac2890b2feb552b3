package fsm

import "bytes"

// LevelOf returns the level that a node needs to read the data of a log entry, or a snapshot that
// begins with data. It does not decode the data, and its result is at most lease.MaxLevel.
func LevelOf(data []byte) int {
	if rest, ok := bytes.CutPrefix(data, []byte(snapshotMagic)); ok && len(rest) > 0 {
		version := min(max(int(rest[0]), oldestVersion), newestVersion)
		return version - 1
	}
	if len(data) >= 2 && (kind(data[1]) == kindAcquireSlot || kind(data[1]) == kindAdmit) {
		return 2
	}
	return 1
}
