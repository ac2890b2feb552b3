package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
	"leasehold/lease"
)

// slotCountHelp is the part of the help that acquire, exec and elect share.
const slotCountHelp = `The cluster does not store the number of slots, so all users of a lease must pass the same
number. A user who passes a higher number can exceed the limit that the others expect.`

// slotFlags request a slot instead of the whole lease.
type slotFlags struct {
	slots  int
	shared bool
}

func (f *slotFlags) flags() []urfave.Flag {
	return []urfave.Flag{
		&urfave.IntFlag{Name: "slots", Destination: &f.slots, DefaultText: "the whole lease", Usage: "acquire one of `N` slots, so that up to N holders have the lease at a time (a semaphore)"},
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

// isShared reports whether l is a lease whose slots are in use. l may be nil.
func isShared(l *wire.Lease) bool { return l != nil && l.State == wire.StateShared }

// listSlotsCommand returns the command line that shows the slots of a lease.
func (p *program) listSlotsCommand(name string) string {
	return p.suggest("list", "--prefix", plain.Word(name+"~"))
}
