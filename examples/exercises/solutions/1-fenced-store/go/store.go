package main

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"sync"
)

// Store keeps each value in one file, after the eight bytes of the token that wrote it. One atomic
// Save therefore changes both, and a restart needs no recovery.
type Store struct {
	disk Disk
	mu   sync.Mutex // held from the check of a token to the end of its write
}

// NewStore is called once when the program starts.
func NewStore(disk Disk) *Store {
	return &Store{disk: disk}
}

// Put stores the value, or returns ErrStale and changes nothing.
func (s *Store) Put(name string, token uint64, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	highest, _, err := s.load(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if token < highest {
		return ErrStale
	}
	return s.disk.Save(name, append(binary.BigEndian.AppendUint64(nil, token), value...))
}

// Get returns the value of the last accepted write. It needs no lock, because Save is atomic.
func (s *Store) Get(name string) ([]byte, error) {
	_, value, err := s.load(name)
	return value, err
}

func (s *Store) load(name string) (token uint64, value []byte, err error) {
	content, err := s.disk.Load(name)
	if err != nil {
		return 0, nil, err
	}
	return binary.BigEndian.Uint64(content), content[8:], nil
}
