package clustertest

import (
	"math/rand/v2"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk/segments"
)

// segmentFiles stores the log of a [Disk] in segments, as a data directory does.
type segmentFiles struct {
	files *Files
	rand  *rand.Rand // chooses the sectors that survive a power failure
	log   *segments.Log
}

// NewDiskInSegments returns an empty disk that stores its log in segments, as a new data directory
// does. Such a disk can simulate a power failure in the middle of a write.
func NewDiskInSegments(seed uint64) *Disk {
	d := NewDisk()
	d.segments = &segmentFiles{files: NewFiles(), rand: rand.New(rand.NewPCG(seed, 0xd15c))}
	return d
}

// CutOff returns a function that runs write, a write to the log, as if the power failed before the
// fsync. It returns nil if the disk does not use segments, because writes are atomic then.
func (d *Disk) CutOff(write func() error) func() {
	if d.segments == nil {
		return nil
	}
	return func() {
		d.segments.files.StopFlushing()
		_ = write() // after a power failure no caller sees the result
	}
}

// smallSegment is a segment size that holds a few hundred entries.
const smallSegment = 32 << 10

func (s *segmentFiles) config(stable raft.StableStore) segments.Config {
	return segments.Config{Dir: "log", Files: s.files, Stable: stable, Size: smallSegment}
}

func (s *segmentFiles) open(stable raft.StableStore) (_ *segments.Log, err error) {
	s.log, err = segments.Open(s.config(stable))
	return s.log, err
}

func (s *segmentFiles) read(stable raft.StableStore) (*segments.Log, error) {
	return segments.Read(s.config(stable))
}

func (s *segmentFiles) close() {
	if s.log != nil {
		_ = s.log.Close() // the log buffers nothing, so closing it saves no entries
		s.log = nil
		s.files = s.files.AfterPowerCut(s.rand)
	}
}
