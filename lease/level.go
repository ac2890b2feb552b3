package lease

// A node stops at a log entry that it does not understand, so a single request for a new feature could
// stop the old majority of a cluster that is being upgraded. Levels prevent that. A level is a number
// for the set of commands that a version of leasehold understands:
//
//	1  the commands of the first release
//	2  an Acquire with Slots, and Admit
//
// A leader proposes a command above the level of its table only if every member supports that level.

// MaxLevel is the level of this version.
const MaxLevel = 2

// LevelOf returns the lowest level that includes c.
func LevelOf(c Command) int { return c.level() }

// Level returns the highest level of any command that the table has applied, even if it refused that
// command. The level never falls. At level 1, snapshots and the state hash are the same as in the
// versions without levels.
func (t *Table) Level() int { return max(t.level, 1) }

// raiseFeatureLevel records that the table has applied c.
func (t *Table) raiseFeatureLevel(c Command) {
	if level := c.level(); level > t.Level() {
		t.level = level
	}
}

func (Lead) level() int      { return 1 }
func (Renew) level() int     { return 1 }
func (RenewMany) level() int { return 1 }
func (Release) level() int   { return 1 }
func (Expire) level() int    { return 1 }
func (Reopen) level() int    { return 1 }
func (Abandon) level() int   { return 1 }
func (Revoke) level() int    { return 1 }
func (Write) level() int     { return 1 }
func (Admit) level() int     { return 2 }

func (c Acquire) level() int {
	if c.Slots != 0 {
		return 2
	}
	return 1
}
