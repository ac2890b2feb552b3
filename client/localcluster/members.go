package localcluster

import (
	"fmt"
	"strings"

	"leasehold/internal/process"
)

// Member is the identity of a node.
type Member struct{ ID, Address string }

// Members lists the initial members of a cluster.
type Members []Member

// Reserve returns count members on free ports. Their IDs are n1, n2, and so on.
func Reserve(count int) (members Members, err error) {
	for i := range count {
		address, err := process.FreeAddress()
		if err != nil {
			return nil, err
		}
		members = append(members, Member{fmt.Sprint("n", i+1), address})
	}
	return members, nil
}

// Consecutive returns count members on the ports that follow basePort: n1 has basePort+1.
func Consecutive(basePort, count int) (members Members) {
	for i := 1; i <= count; i++ {
		members = append(members, Member{fmt.Sprint("n", i), process.Address(basePort + i)})
	}
	return members
}

// Addresses returns the address of each member.
func (ms Members) Addresses() (all []string) {
	for _, m := range ms {
		all = append(all, m.Address)
	}
	return all
}

// String returns the members as the value of the flag --cluster.
func (ms Members) String() string {
	var pairs []string
	for _, m := range ms {
		pairs = append(pairs, m.ID+"="+m.Address)
	}
	return strings.Join(pairs, ",")
}

// ServeArgs returns the arguments that run a node with the data directory data. Every released
// version of leasehold accepts them.
func ServeArgs(self Member, data string, members Members) []string {
	return []string{"serve", "--id", self.ID, "--address", self.Address, "--data", data, "--cluster", members.String()}
}
