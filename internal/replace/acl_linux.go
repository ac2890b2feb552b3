package replace

import (
	"bytes"
	"os"

	"golang.org/x/sys/unix"
)

const aclAttribute = "system.posix_acl_access"

// setACL gives f exactly this ACL, and reports whether it has succeeded. The permissions alone would not
// do: in a file with an ACL, the group's permissions are the limit for the ACL's entries.
func setACL(f *os.File, acl []byte) bool {
	if acl == nil {
		_ = unix.Fremovexattr(int(f.Fd()), aclAttribute) // f may have inherited an ACL from its directory
	} else {
		_ = unix.Fsetxattr(int(f.Fd()), aclAttribute, acl, 0)
	}
	return bytes.Equal(readACL(f.Name()), acl)
}

// readACL returns nil if the file or its file system has no ACL.
func readACL(path string) []byte {
	acl := make([]byte, 64<<10) // the kernel's limit for an attribute
	n, err := unix.Getxattr(path, aclAttribute, acl)
	if err != nil {
		return nil
	}
	return acl[:n]
}
