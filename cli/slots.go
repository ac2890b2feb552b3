package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/lease"
)

// slotFlags request a slot instead of the whole lease, for acquire and exec.
type slotFlags struct {
	slots  int
	shared bool
}

func (f *slotFlags) flags() []urfave.Flag {
	return []urfave.Flag{
		&urfave.IntFlag{Name: "slots", Base: 10, Destination: &f.slots, DefaultText: "the whole lease", Usage: "acquire one of `N` slots, so that up to N holders have the lease at a time"},
		&urfave.BoolFlag{Name: "shared", Destination: &f.shared, Usage: "acquire the lease as a reader, which is the same as --slots 1024; a writer uses neither flag"},
	}
}

// count returns the number of slots to request for the named lease, or 0 for the whole lease.
func (f *slotFlags) count(c *urfave.Context, name string) (int, error) {
	slots := f.slots
	switch {
	case f.shared && c.IsSet("slots"):
		return 0, usagef(c, "use either --slots or --shared")
	case f.shared:
		slots = client.Shared
	case !c.IsSet("slots"):
		return 0, nil
	case slots < 1 || slots > lease.MaxSlots:
		return 0, usagef(c, "--slots is %d, but must be from 1 to %d", slots, lease.MaxSlots)
	}
	return slots, asUsageError(c, lease.CheckNameOrSlot(lease.SlotName(name, slots)))
}
