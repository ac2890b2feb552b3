package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// slotCountHelp is the part of the help that acquire and exec share.
const slotCountHelp = `The cluster does not store the number of slots, so all users of a lease must pass the same
number. A user who passes a higher number can exceed the limit that the others expect.`

// slotFlags request a slot instead of the whole lease, for acquire and exec.
type slotFlags struct {
	slots  int
	shared bool
}

func (f *slotFlags) flags() []urfave.Flag {
	return []urfave.Flag{
		&urfave.IntFlag{Name: "slots", Base: 10, Destination: &f.slots, DefaultText: "the whole lease", Usage: "acquire one of `N` slots, so that up to N holders have the lease at a time (a semaphore)"},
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

// pointToSlot corrects the advice in err if a request named the wrong lease for the token of a slot.
// The server reports such a token as lost, although the slot is still held. If the search for the
// slot fails, err is returned unchanged.
func pointToSlot(ctx context.Context, cl *client.API, name string, t token, err error) error {
	problem, ok := errors.AsType[*client.Error](err)
	if !ok || !errors.Is(err, lease.ErrLost) || problem.How != "" {
		return err
	}
	base, slot := lease.SplitSlot(name)
	if slot == 0 && !isShared(problem.Lease) {
		return err
	}
	for page, failure := range cl.LeasePages(ctx, client.LeasesQuery{Prefix: base + "~", Limit: pageSize}) {
		if failure != nil {
			break
		}
		if i := slices.IndexFunc(page.Leases, func(l wire.Lease) bool { return l.Token == uint64(t) }); i >= 0 {
			return &exitStatus{code: exitLost, cause: fmt.Errorf(
				"%s: nothing happened, because token %d belongs to the slot %s, which is still held; run the command again with the name %[3]s",
				problem.Code, t, page.Leases[i].Name)}
		}
	}
	return err
}

// isShared reports whether l is a lease whose slots are in use. l may be nil.
func isShared(l *wire.Lease) bool { return l != nil && l.State == wire.StateShared }

// listSlotsCommand returns the command line that shows the slots of a lease.
func listSlotsCommand(name string) string { return fmt.Sprintf("leasehold list --prefix '%s~'", name) }
