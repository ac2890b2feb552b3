package cli

import (
	"errors"
	"math"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memoryPerStateByte is the ratio of a node's memory to its default quota. A follower that installs
// a snapshot holds the state three times: the old state, the snapshot and the new state. The rest is
// for caches, connections and garbage.
const memoryPerStateByte = 5

// defaultQuota returns the default of --max-state-bytes, or 0 if the available memory is unknown.
func defaultQuota(env func(string) string) int64 {
	sources := []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem}
	if limit := debug.SetMemoryLimit(-1); env("GOMEMLIMIT") != "" && limit < math.MaxInt64 {
		sources = append(sources, memlimit.Limit(uint64(limit))) // the runtime has parsed the variable
	}
	return leastMemory(sources...) / memoryPerStateByte
}

// byteSize is the value of a flag for a positive number of bytes. It is 0 if the flag is not set.
type byteSize int64

var byteUnits = map[string]int64{
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

func (b *byteSize) Set(text string) error {
	unit := strings.TrimLeft(text, "0123456789")
	count, err := strconv.ParseInt(strings.TrimSuffix(text, unit), 10, 64)
	factor, known := byteUnits[strings.TrimSpace(unit)]
	switch {
	case !known || errors.Is(err, strconv.ErrSyntax):
		return errors.New("a size is a whole number with an optional unit, such as 65536, 500MB or 2GiB")
	case err != nil || count > math.MaxInt64/factor:
		return errors.New("the size is too large")
	case count == 0:
		return errors.New("a size must be more than 0")
	}
	*b = byteSize(count * factor)
	return nil
}

func (b *byteSize) String() string { return strconv.FormatInt(int64(*b), 10) }
