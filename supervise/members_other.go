//go:build unix && !linux && !darwin

package supervise

// processes cannot list a process group on these systems, so a job gets no grace period.
func (g *guard) processes() []process { return nil }
