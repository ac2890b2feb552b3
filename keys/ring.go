package keys

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"leasehold/utf8text"
)

// Ring is the keys of one file.
type Ring struct {
	// ID is the beginning of the SHA-256 of the file, by which people see whether nodes
	// have the same one.
	ID     string
	byName map[string]*Key

	nodeCredential string
}

// Parse reads a file of keys. One without a key is refused: it is a file that somebody is
// just writing, and to take it would lock everybody out.
func Parse(text []byte) (*Ring, error) {
	r, err := parse(text)
	if err == nil && len(r.byName) == 0 {
		err = errors.New("there is no key in it")
	}
	return r, err
}

func parse(text []byte) (*Ring, error) {
	r := &Ring{ID: fmt.Sprintf("%x", sha256.Sum256(text))[:8], byName: make(map[string]*Key)}
	plain, err := utf8text.Plain(text)
	if err != nil {
		return nil, fmt.Errorf("the file %w", err)
	}
	number, lines := 0, make(map[string]int)
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(plain))) {
		number++
		// Concatenation leaves a byte-order mark, or UTF-16, at the start of a later line.
		if line, err = utf8text.Value(line); err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) < 3 {
			return nil, fmt.Errorf("line %d has %d words; it must be NAME, what that one may do, and the SHA-256 of the key", number, len(words))
		}
		last := len(words) - 1
		k, err := parseKey(words[0], words[1:last], words[last])
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		if before := lines[k.Name]; before != 0 {
			return nil, fmt.Errorf("line %d: %s stands in line %d already", number, k.Name, before)
		}
		r.byName[k.Name], lines[k.Name] = k, number
	}
	digest := sha256.New()
	io.WriteString(digest, "leasehold node credential\n")
	for _, name := range slices.Sorted(maps.Keys(r.byName)) {
		k := r.byName[name]
		fmt.Fprintf(digest, "%s %s %x\n", k.Name, k.May(), k.hash)
	}
	r.nodeCredential = hex.EncodeToString(digest.Sum(nil))
	return r, nil
}

// NodeCredential returns the secret by which nodes with the same keys recognize each other. It is a
// hash of all keys, so a client cannot compute it unless it has them all. Comments, line ends and
// the order of the lines do not change it. Nodes of different versions must agree on it.
func (r *Ring) NodeCredential() string { return r.nodeCredential }

// IsNodeCredential compares a credential with [Ring.NodeCredential] in constant time.
func (r *Ring) IsNodeCredential(credential string) bool {
	return credential != "" && subtle.ConstantTimeCompare([]byte(credential), []byte(r.nodeCredential)) == 1
}

// Find gives the key whose secret a client has sent; nil if there is none. The name before
// the last dot finds the line. How long the comparison takes tells nothing of the rest.
func (r *Ring) Find(secret string) *Key {
	dot := strings.LastIndexByte(secret, '.')
	if dot < 0 {
		return nil
	}
	k := r.byName[secret[:dot]]
	if k == nil {
		return nil
	}
	sum := sha256.Sum256([]byte(secret))
	if subtle.ConstantTimeCompare(sum[:], k.hash[:]) != 1 {
		return nil
	}
	return k
}

// replace prepares the ring to take the place of an older one, and gives the keys that go
// with that. Those that have not changed go on being the same.
func (r *Ring) replace(before *Ring) (gone []*Key) {
	for name, old := range before.byName {
		if old.sameAs(r.byName[name]) {
			r.byName[name] = old
		} else {
			gone = append(gone, old)
		}
	}
	return gone
}
