package keys

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// Role is the permission level that a call requires or that a key has. Each role includes the lower
// roles.
type Role int

// These are the roles, in ascending order. Public marks calls that need no key; no key has that
// role.
const (
	Public Role = iota
	Read
	Write // limited to names that begin with the key's prefix
	Admin
)

var roleNames = map[Role]string{Public: "public", Read: "read", Write: "write", Admin: "admin"}

func (r Role) String() string { return roleNames[r] }

// Key is an API key: the identity of a client and its permissions.
type Key struct {
	Name   string
	Role   Role
	Prefix string // a Write key may write only names with this prefix; empty means all names

	hash [sha256.Size]byte

	inForce context.Context // canceled when the key's line is removed or changed
	end     context.CancelFunc
}

// InForce returns a context that is canceled when the key is removed from the file or changed.
func (k *Key) InForce() context.Context { return k.inForce }

// MayWrite reports whether the key may write to the lease or register with the given name.
func (k *Key) MayWrite(name string) bool {
	return k.Role == Admin || k.Role == Write && strings.HasPrefix(name, k.Prefix)
}

// May returns the key's permission as it is written in the file.
func (k *Key) May() string {
	if k.Prefix != "" {
		return k.Role.String() + " " + k.Prefix
	}
	return k.Role.String()
}

func (k *Key) line() string { return fmt.Sprintf("%-10s %-13s %x\n", k.Name, k.May(), k.hash) }

func (k *Key) sameAs(other *Key) bool {
	return other != nil && k.Name == other.Name && k.Role == other.Role && k.Prefix == other.Prefix && k.hash == other.hash
}

// newKey generates a key and the secret that its client sends.
func newKey(name string, may []string) (k *Key, secret string, err error) {
	secret = name + "." + rand.Text()
	k, err = parseKey(name, may, hash(secret))
	return k, secret, err
}

func hash(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// parseKey builds a Key from the fields of one line.
func parseKey(name string, may []string, hash string) (*Key, error) {
	k := &Key{Name: name}
	k.inForce, k.end = context.WithCancel(context.Background())
	if err := checkKeyName(name); err != nil {
		return nil, err
	}
	switch strings.Join(may[:min(len(may), 1)], "") {
	case "read":
		k.Role = Read
	case "write":
		k.Role = Write
	case "admin":
		k.Role = Admin
	}
	switch {
	case k.Role == Public || len(may) > 2 || len(may) == 2 && k.Role != Write:
		return nil, fmt.Errorf("%s: the permission must be read, write, write PREFIX or admin, not %q", name, strings.Join(may, " "))
	case len(may) == 2 && may[1] == "":
		return nil, fmt.Errorf("%s: the prefix is empty; omit it to allow all names", name)
	case len(may) == 2:
		k.Prefix = may[1]
		if err := lease.CheckPrefix(k.Prefix); err != nil {
			return nil, fmt.Errorf("%s: invalid prefix %q: %w", name, k.Prefix, err)
		}
	}
	if n, err := hex.Decode(k.hash[:], []byte(hash[:min(len(hash), 2*sha256.Size)])); err != nil || n != sha256.Size || len(hash) != 2*n {
		return nil, fmt.Errorf("%s: the last field must be the SHA-256 of the key, as %d hexadecimal digits", name, 2*sha256.Size)
	}
	return k, nil
}

func checkKeyName(name string) error {
	if !utf8text.IsName(name) {
		return fmt.Errorf("invalid key name %.80q: must be 1 to 64 characters from A-Z a-z 0-9 . _ -", name)
	}
	return nil
}
