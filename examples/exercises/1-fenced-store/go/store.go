package main

// Store keeps named values. Its methods are called concurrently.
type Store struct {
	disk Disk
	// TODO: Add the fields that you need.
}

// NewStore is called once when the program starts. The disk may contain the files of an earlier run.
func NewStore(disk Disk) *Store {
	return &Store{disk: disk}
}

// Put stores the value, or returns ErrStale and changes nothing.
func (s *Store) Put(name string, token uint64, value []byte) error {
	// TODO: This store accepts every write. Make it follow the rules in ../README.md.
	return s.disk.Save(name, value)
}

// Get returns the value of the last accepted write. If there was none, it returns fs.ErrNotExist.
func (s *Store) Get(name string) ([]byte, error) {
	return s.disk.Load(name)
}
