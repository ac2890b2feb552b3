package segments_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk/segments"
)

// filledDisk returns a disk that has one sealed segment and a tail segment, and the contents of its
// log.
func filledDisk(t *testing.T) (*disk, string) {
	t.Helper()
	d := newDisk()
	if err := d.open(); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(30) {
		if err := d.log.StoreLogs(entries(1+3*i, 3+3*i, 100)); err != nil {
			t.Fatal(err)
		}
	}
	content, err := read(d.log)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.log.Close(); err != nil {
		t.Fatal(err)
	}
	return d, content
}

// Whichever single byte is corrupted, the log either refuses to open or still contains every entry.
func TestOpen_OneWrongByte_LosesNothing(t *testing.T) {
	d, want := filledDisk(t)
	files, err := d.files.ListDir("")
	if err != nil || len(files) != 2 {
		t.Fatalf("ListDir returned %v, %v, want 2 segments", files, err)
	}
	refused, step := 0, 1
	if testing.Short() {
		step = 13
	}
	for _, name := range files {
		for at := 0; at < small; at += step {
			flip := func(b []byte) []byte {
				b[at] ^= byte(1 + at%255)
				return b
			}
			d.files.Change(name, flip)
			log, err := segments.Read(d.config())
			if err != nil {
				refused++
			} else if got, err := read(log); err != nil || got != want {
				t.Fatalf("with byte %d of %s corrupted, the log opened and contains\n%s, %v, want\n%s", at, name, got, err, want)
			} else if err := log.Close(); err != nil {
				t.Fatal(err)
			}
			d.files.Change(name, flip)
		}
	}
	if refused < small/step {
		t.Errorf("only %d corruptions were refused, want at least %d", refused, small/step)
	}
}

func TestOpen_Damage_Refuses(t *testing.T) {
	for name, damage := range map[string]func(d *disk, sealed, tail string) error{
		"sealed segment deleted": func(d *disk, sealed, _ string) error { return d.files.Delete("", sealed) },
		"tail deleted":           func(d *disk, _, tail string) error { return d.files.Delete("", tail) },
		"sealed segment cut short": func(d *disk, sealed, _ string) error {
			d.files.Change(sealed, func(b []byte) []byte { return b[:len(b)/2] })
			return nil
		},
		"tail cut short": func(d *disk, _, tail string) error {
			d.files.Change(tail, func(b []byte) []byte { return b[:0] })
			return nil
		},
		"last writes lost": func(d *disk, _, tail string) error {
			d.files.Change(tail, func(b []byte) []byte {
				copy(b[1024:], strings.Repeat(filler, small))
				return b
			})
			return nil
		},
		"a sector lost early in the tail": func(d *disk, _, tail string) error {
			d.files.Change(tail, func(b []byte) []byte {
				copy(b[512:], strings.Repeat(filler, 512))
				return b
			})
			return nil
		},
		"segments swapped": func(d *disk, sealed, tail string) error {
			var old []byte
			d.files.Change(sealed, func(b []byte) []byte { old = b; return b })
			d.files.Change(tail, func([]byte) []byte { return old })
			return nil
		},
		"segment list lost":    func(d *disk, _, _ string) error { d.stable = raft.NewInmemStore(); return nil },
		"segment list damaged": func(d *disk, _, _ string) error { return d.stable.Set([]byte("Segments"), []byte(`{"Segments":`)) },
	} {
		t.Run(name, func(t *testing.T) {
			d, _ := filledDisk(t)
			files, err := d.files.ListDir("")
			if err != nil {
				t.Fatal(err)
			}
			if err := damage(d, files[0], files[1]); err != nil {
				t.Fatal(err)
			}
			if err := d.open(); err == nil {
				d.log.Close()
				t.Error("Open accepted the damaged log, want an error")
			}
		})
	}
}

// Read does not modify the files, even if a power cut has left an incomplete write in them.
func TestRead_ChangesNothing(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		d, _ := filledDisk(t)
		if err := d.open(); err != nil {
			t.Fatal(err)
		}
		d.files.StopFlushing()
		if d.log.StoreLogs(entries(91, 110, 100)) == nil {
			t.Fatal("StoreLogs succeeded although the flush failed")
		}
		d.log.Close()
		d.files = d.files.AfterPowerCut(r)
		before := d.files.String()
		log, err := segments.Read(d.config())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := read(log); err != nil {
			t.Error(err)
		}
		if err := log.Close(); err != nil {
			t.Error(err)
		}
		if d.files.String() != before {
			t.Fatal("Read modified the files")
		}
	}
}

// If there is no space for the next segment, the write that needs the segment reports the full disk.
// When space is available again, the log continues after its last entry.
func TestStoreLogs_FullDisk_IsReportedAndRecoverable(t *testing.T) {
	d := newDisk()
	d.files.SetSpace(2*small + 100)
	if err := d.open(); err != nil {
		t.Fatal(err)
	}
	next := uint64(1)
	var err error
	for ; err == nil && next < 1000; next++ {
		err = d.log.StoreLogs(entries(next, next, 100))
	}
	if err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Fatalf("storing entry %d returned %v, want \"no space left\"", next-1, err)
	}
	d.log.Close()
	if err := d.open(); err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Fatalf("Open on a full disk returned %v, want \"no space left\"", err)
	}
	d.files.SetSpace(-1)
	if err := d.open(); err != nil {
		t.Fatal(err)
	}
	defer d.log.Close()
	if last, err := d.log.LastIndex(); err != nil || last != next-2 {
		t.Errorf("the last entry is %d, %v, want %d", last, err, next-2)
	}
	if err := d.log.StoreLogs(entries(next-1, next+10, 100)); err != nil {
		t.Error(err)
	}
}
