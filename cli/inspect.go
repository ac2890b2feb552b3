package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/httpapi"
	"leasehold/httpapi/wire"
	"leasehold/internal/oserr"
	"leasehold/internal/plain"
	"leasehold/lease"
)

// inspectPage is the default number of log entries to show. It is also the most that a running node
// returns in one response.
const inspectPage = 1000

type inspectFlags struct {
	credentials
	data  string
	from  uint64
	limit int
	json  bool
}

// inspection is what inspect prints as JSON.
type inspection struct {
	ID          string            `json:"id"`
	Address     string            `json:"address"`
	Incarnation string            `json:"incarnation"`
	ClusterID   string            `json:"cluster_id"`
	Founders    map[string]string `json:"founders"`
	Formed      bool              `json:"formed"`
	InUse       bool              `json:"in_use"`
	Term        uint64            `json:"term"`
	Vote        string            `json:"vote"`
	VoteTerm    uint64            `json:"vote_term"`
	Log         wire.Log          `json:"log"`
	Snapshots   []snapshot        `json:"snapshots"`
}

type snapshot struct {
	Path      string          `json:"path"`
	Index     uint64          `json:"index"`
	Term      uint64          `json:"term"`
	Bytes     int64           `json:"bytes"`
	StateHash string          `json:"state_hash,omitempty"`
	Leases    []wire.Lease    `json:"leases"`
	Waiters   int             `json:"waiters"`
	Registers []wire.Register `json:"registers"`
	Damage    string          `json:"damage,omitempty"`
}

func (p *program) inspectCommand() *urfave.Command {
	f := &inspectFlags{}
	return &urfave.Command{
		Name:      "inspect",
		Usage:     "show the contents of a node's data directory",
		UsageText: "leasehold inspect --data DIR [--from INDEX] [--limit N]",
		Description: `Shows which node the directory belongs to, its Raft log and its snapshots. The command
changes nothing. If the node is running, the command requests the log entries from the node
instead of reading the log files. To send an API key to a node without TLS, list its address
with http:// in LEASEHOLD_SERVER.

The directory of a stopped node is checked for damage as it is when the node starts. A snapshot
that cannot be decoded is marked as DAMAGED in the output, with exit code 0. Any other damage
is reported as an error, with exit code 1.`,
		Flags: append([]urfave.Flag{
			&urfave.StringFlag{Name: "data", Destination: &f.data, Usage: "read the data directory `DIR`"},
			&urfave.Uint64Flag{Name: "from", Destination: &f.from, Usage: "start at the log entry with this `INDEX`", DefaultText: "the first entry"},
			&urfave.IntFlag{Name: "limit", Destination: &f.limit, Value: inspectPage, Usage: "show at most `N` log entries"},
			&urfave.BoolFlag{Name: "json", Destination: &f.json, Usage: "print one JSON object, with the leases and registers in each snapshot"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.inspect(c, f) },
	}
}

func (p *program) inspect(c *urfave.Context, f *inspectFlags) error {
	if err := cmp.Or(noArguments(c), required(c, "data")); err != nil {
		return err
	}
	if f.limit < 1 || f.limit > inspectPage {
		return usagef(c, "invalid --limit %d: must be from 1 to %d", f.limit, inspectPage)
	}
	in, err := cluster.Inspect(f.data, f.from, f.limit)
	if err != nil {
		return oserr.WithRemedy(err)
	}
	shown := inspectionOf(in)
	if in.InUse {
		if shown.Log, err = p.runningLog(c, in.Identity.Address, f); err != nil {
			return fmt.Errorf("data directory %s is in use, and requesting the log from its node failed: %w", f.data, err)
		}
	}
	if f.json {
		err = p.printJSON(shown)
	} else {
		err = p.printInspection(shown)
	}
	if err != nil || in.Damage == nil {
		return err
	}
	if shown.hasDamagedSnapshot() {
		return nil // The output reports this damage, and scripts that read it expect exit code 0.
	}
	return oserr.WithRemedy(fmt.Errorf("data directory %s: %w", f.data, in.Damage))
}

func (in inspection) hasDamagedSnapshot() bool {
	return slices.ContainsFunc(in.Snapshots, func(s snapshot) bool { return s.Damage != "" })
}

// runningLog requests the log from a running node.
func (p *program) runningLog(c *urfave.Context, address string, f *inspectFlags) (wire.Log, error) {
	for _, server := range splitList(p.env(serversVariable)) {
		if withoutScheme(server) == address {
			address = server
		}
	}
	cfg := client.Config{Servers: []string{address}}
	if err := p.addCredentials(c, &f.credentials, &cfg); err != nil {
		return wire.Log{}, err
	}
	cl, err := client.NewAPI(cfg)
	if err != nil {
		return wire.Log{}, fmt.Errorf("%w; this command takes the scheme of the address from %s", err, serversVariable)
	}
	defer cl.Close()
	return cl.Log(c.Context, address, f.from, f.limit)
}

func inspectionOf(in cluster.Inspection) inspection {
	id := in.Identity
	shown := inspection{
		ID: id.ID, Address: id.Address, Incarnation: id.Incarnation, ClusterID: id.ClusterID,
		Founders: id.Founders, Formed: id.Formed, InUse: in.InUse,
		Term: in.Term, Vote: in.Vote, VoteTerm: in.VoteTerm,
		Log: httpapi.LogOf(in.Log), Snapshots: []snapshot{},
	}
	for _, info := range in.Snapshots {
		s := snapshot{Path: info.Path, Index: info.Index, Term: info.Term, Bytes: info.Size, Leases: []wire.Lease{}, Registers: []wire.Register{}}
		if info.Err != nil {
			s.Damage = info.Err.Error()
		} else {
			s.StateHash = fmt.Sprintf("%016x", info.State.Hash())
			s.Leases, s.Waiters, s.Registers = leasesOf(info.State), info.State.Waiters(), registersOf(info.State)
		}
		shown.Snapshots = append(shown.Snapshots, s)
	}
	return shown
}

func leasesOf(t *lease.Table) []wire.Lease {
	leases := []wire.Lease{}
	for l := range t.Ascend("") {
		view := cluster.LeaseView{Name: l.Name, Lease: l, Last: t.LastEnded(l.Name), Remaining: -1}
		leases = append(leases, httpapi.LeaseOf(view))
	}
	return leases
}

func registersOf(t *lease.Table) []wire.Register {
	registers := []wire.Register{}
	for reg := range t.Snapshot().AllRegisters() {
		registers = append(registers, httpapi.RegisterOf(reg.Name, reg))
	}
	return registers
}

func (p *program) printInspection(in inspection) error {
	t := newTable(p.stdout)
	t.row("node", in.ID+" at "+in.Address)
	t.field("cluster", in.ClusterID)
	if !in.Formed {
		t.row("cluster", "not formed yet")
	}
	if in.VoteTerm != 0 {
		t.row("term", fmt.Sprintf("%d, voted for the node at %s in term %d", in.Term, in.Vote, in.VoteTerm))
	}
	switch {
	case in.Log.Last == 0:
		t.row("log", "empty")
	case in.InUse:
		t.row("log", fmt.Sprintf("entries %d to %d, read from the running node", in.Log.First, in.Log.Last))
	default:
		t.row("log", fmt.Sprintf("entries %d to %d", in.Log.First, in.Log.Last))
	}
	for _, s := range in.Snapshots {
		what := fmt.Sprintf("up to index %d, term %d, %d leases, %d waiters, %d registers, %d bytes, state %s",
			s.Index, s.Term, len(s.Leases), s.Waiters, len(s.Registers), s.Bytes, s.StateHash)
		if s.Damage != "" {
			what = "DAMAGED: " + s.Damage
		}
		t.row(s.Path, what)
	}
	if in.hasDamagedSnapshot() {
		t.row("remedy", "see "+oserr.RecoveryPage)
	}
	if err := t.flush(); err != nil || len(in.Log.Entries) == 0 {
		return err
	}
	plain.Fprintf(p.stdout, "\n")
	t = newTable(p.stdout)
	t.row("INDEX", "TERM", "AT", "KIND", "WHAT")
	for _, e := range in.Log.Entries {
		t.row(number(e.Index), number(e.Term), e.At, e.Kind, entryDetails(e))
	}
	return t.flush()
}

// entryDetails formats the fields that are set in a log entry, named as in the API.
func entryDetails(e wire.LogEntry) string {
	var parts []string
	add := func(name, value string) {
		if value != "" {
			parts = append(parts, name+"="+printable(value))
		}
	}
	addNumber := func(name string, n uint64) {
		if n != 0 {
			add(name, number(n))
		}
	}
	add("name", e.Name)
	add("register", e.Register)
	add("holder", e.Holder)
	addNumber("token", e.Token)
	add("lease", e.Lease)
	addNumber("renewal", e.Renewal)
	addNumber("of_term", e.OfTerm)
	addNumber("slots", uint64(e.Slots))
	add("ttl", millis(e.TTLMillis).String())
	add("wait", millis(e.WaitMillis).String())
	add("lock_delay", millis(e.LockDelayMillis).String())
	add("request_id", e.RequestID)
	addNumber("place", e.Place)
	add("reason", e.Reason)
	add("by", e.By)
	if e.Value != nil {
		add("value", *e.Value)
	}
	if e.Reclaim {
		add("reclaim", "true")
	}
	addNumber("reclaim_token", e.ReclaimToken)
	if e.Node != nil {
		add("node", e.Node.ID+" at "+e.Node.Address)
	}
	add("cluster_id", e.ClusterID)
	for _, m := range e.Members {
		add(m.Suffrage, m.ID+" at "+m.Address)
	}
	return strings.Join(parts, " ")
}
