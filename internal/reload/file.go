package reload

import (
	"fmt"
	"io"
	"os"

	"leasehold/internal/nonblock"
)

// maxSize is the maximum file size in bytes. It is enough for 100,000 API keys.
const maxSize = 16 << 20

// ReadFile reads a regular file. It rejects other kinds of file immediately, because opening a FIFO
// can block forever and a device may never reach EOF.
func ReadFile(name string) ([]byte, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|nonblock.Flag, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSize+1))
	if err == nil && len(text) > maxSize {
		err = fmt.Errorf("%s is larger than %d MiB", name, maxSize>>20)
	}
	return text, err
}
