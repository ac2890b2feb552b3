package keys

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"leasehold/internal/textfile"
	"leasehold/internal/utf8text"
)

// Ring holds the keys of one version of a keys file.
type Ring struct {
	// ID is a prefix of the file's SHA-256. Operators compare it to see whether nodes have the same
	// file.
	ID     string
	byName map[string]*Key

	nodeCredential string
	adminHashes    [][]byte // of the first maxProofs admin keys, in the order of their names
}

// These limits keep the result of [Ring.Proofs] small enough for a probe.
const maxProofs, proofBytes = 64, 16

// Parse parses a keys file. It rejects a file without keys, because such a file is probably still
// being written, and using it would lock everyone out.
func Parse(text []byte) (*Ring, error) {
	r, err := parse(text)
	if err == nil && len(r.byName) == 0 {
		err = errors.New("the file contains no keys")
	}
	return r, err
}

func parse(text []byte) (*Ring, error) {
	r := &Ring{ID: fmt.Sprintf("%x", sha256.Sum256(text))[:8], byName: make(map[string]*Key)}
	plain := textfile.Decode(text)
	number, lines := 0, make(map[string]int)
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(plain))) {
		number++
		// Concatenation leaves a byte-order mark, or UTF-16, at the start of a later line.
		line, err := utf8text.Value(line)
		if err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) < 3 {
			return nil, fmt.Errorf("line %d has too few fields (%d); expected a name, a permission and the SHA-256 of the key", number, len(words))
		}
		last := len(words) - 1
		k, err := parseKey(words[0], words[1:last], words[last])
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		if before := lines[k.Name]; before != 0 {
			return nil, fmt.Errorf("line %d: %s is already defined on line %d", number, k.Name, before)
		}
		r.byName[k.Name], lines[k.Name] = k, number
	}
	digest := sha256.New()
	io.WriteString(digest, "leasehold node credential\n")
	for _, name := range slices.Sorted(maps.Keys(r.byName)) {
		k := r.byName[name]
		fmt.Fprintf(digest, "%s %s %x\n", k.Name, k.May(), k.hash)
		if k.Role == Admin && len(r.adminHashes) < maxProofs {
			r.adminHashes = append(r.adminHashes, k.hash[:])
		}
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

// Proofs returns an HMAC of subject for each admin key, so two rings have a proof in common if they
// have an admin key in common. Only the first 64 admin keys count, in the order of their names.
// Nodes of different versions must agree on the result.
func (r *Ring) Proofs(subject string) (proofs []string) {
	for _, secret := range r.adminHashes {
		mac := hmac.New(sha256.New, secret)
		io.WriteString(mac, subject)
		proofs = append(proofs, hex.EncodeToString(mac.Sum(nil)[:proofBytes]))
	}
	return proofs
}

// Find returns the key that matches a client's secret, or nil. The name before the last dot selects
// the key. The hashes are compared in constant time, so timing reveals nothing about the secret.
func (r *Ring) Find(secret string) *Key {
	name, _, found := strings.CutLast(secret, ".")
	if !found {
		return nil
	}
	k := r.byName[name]
	if k == nil {
		return nil
	}
	sum := sha256.Sum256([]byte(secret))
	if subtle.ConstantTimeCompare(sum[:], k.hash[:]) != 1 {
		return nil
	}
	return k
}

// replace prepares r to replace an older ring, and returns the old keys that were removed or
// changed. Unchanged keys keep their *Key, and therefore their context.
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
