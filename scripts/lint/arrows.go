package main

import (
	"slices"
	"strings"
)

// arrows says which packages of ours a package may import. An arrow includes
// all that can be reached over further arrows, so that httpapi, for example, may
// name the errors of lease:
//
//	main ──▶ cli ──▶ httpapi ──▶ cluster ──▶ fsm ──▶ lease
//	          │         │           └──────▶ transport
//	          │         │           └──────▶ cluster/expiry, cluster/disk
//	          │         └──▶ httpapi/wire
//	          └──▶ client ──▶ httpapi/wire, lease, strictjson
//
// httpapi/wire and transport also lead to faults, which says what can be made to go
// wrong in a lab.
//
// Nothing points back: a reader who starts at lease never has to look ahead.
var arrows = map[string][]string{
	"main":         {"cli"},
	"cli":          {"httpapi", "certs", "client", "metrics", "torture", "timeline", "supervise", "bench", "cli/internal/grade", "cli/internal/hold", "cli/internal/schedule", "cli/internal/stopwatch"},
	"httpapi":      {"httpapi/wire", "httpapi/kube", "httpapi/internal/kubeapi", "cluster", "keys", "web"},
	"httpapi/wire": {"faults"},
	"httpapi/kube": {"lease"},
	"web":          {},
	"cluster":      {"cluster/expiry", "cluster/disk", "fsm", "keys", "transport"},
	"metrics":      {"cluster"},
	"fsm":          {"lease"},
	"transport":    {"transport/faulty", "transport/memory", "certs"},
	"lease":        {},
	"client":       {"httpapi/wire", "lease", "strictjson"},

	// Tests of the client against real nodes. The package contains nothing else.
	"client/internal/integration": {},

	// The handlers of the Kubernetes API.
	"httpapi/internal/kubeapi": {"httpapi/kube", "httpapi/wire", "cluster", "keys"},

	// The logic of the commands for labs. Their flags and output are in cli.
	"cli/internal/grade":     {},
	"cli/internal/hold":      {"client", "supervise", "timeline"},
	"cli/internal/schedule":  {"client"},
	"cli/internal/stopwatch": {"client", "cluster"},

	// What runs the command of exec and elect.
	"supervise":          {"client", "supervise/quit", "supervise/proctree"},
	"supervise/quit":     {},
	"supervise/proctree": {},
	"cli/quit":           {"supervise/quit"}, // deprecated

	// What can lie between a node and its network: the faults of a lab, or no network.
	"transport/faulty":   {"faults/lab", "transport/deadline"},
	"transport/memory":   {"transport/deadline"},
	"transport/deadline": {},
	"transport/conntest": {},

	"bench": {"client"},

	// What holders and the log tell of a lease, for labs.
	"timeline": {"httpapi/wire", "picture"},
	"picture":  {},

	// Who may do what, who is a node, and files that are followed while the process runs.
	"keys":   {"lease", "reload", "utf8text"},
	"certs":  {"reload", "utf8text"},
	"reload": {},

	// What users write: its encoding, and the JSON of requests and schedules.
	"utf8text":   {},
	"strictjson": {"utf8text"},

	"faults":     {"strictjson"},
	"faults/lab": {"faults"},

	// For resources, which know nothing of leasehold but its tokens.
	"fence":          {},
	"fence/sqlfence": {"fence"},

	// What a node keeps on disk, and what ends leases in time. Neither knows the node.
	"cluster/disk":          {"cluster/disk/segments", "cluster/internal/raftfix"},
	"cluster/disk/segments": {},
	"cluster/expiry":        {"lease", "faults/lab"},

	// The workarounds for hashicorp/raft know nothing of leasehold.
	"cluster/internal/raftfix": {},

	// No arrow leads to it: it is for tests, and must not become part of the program.
	"cluster/clustertest": {"cluster", "transport/memory"},

	// The checker knows the state machine and what the API says, and nothing of the
	// servers that it judges.
	"torture/history": {"fsm", "httpapi/wire"},
	"torture/check":   {"torture/history"},
	// The work is done by clients, to a cluster of any kind. The simulation brings all
	// of it together, for tests, and no arrow leads to it.
	"torture/work":          {"client", "torture/history"},
	"torture/sim":           {"cluster/clustertest", "httpapi", "torture/work", "torture/check", "torture/internal/oracle"},
	"torture/sets":          {"faults"},
	"torture/mutants":       {},
	"torture/mutants/build": {"torture/mutants"},
	"torture":               {"torture/check", "torture/work", "torture/sets", "picture"},

	// Raft's invariants, checked from outside a node, and the search for violations of them.
	"torture/internal/oracle": {"cluster"},
	"torture/internal/swarm":  {"cluster/clustertest", "torture/internal/oracle"},

	"scripts":       {}, // tests alone
	"scripts/lint":  {},
	"scripts/dist":  {},
	"scripts/image": {},
	"docs":          {}, // a test alone: the code of the pages compiles
}

// carried are the packages that programs of others have to build. These, and all that
// they lead to, need nothing but the standard library: no program should have to build
// Raft for a lease.
var carried = []string{"client", "fence", "fence/sqlfence"}

// exceptions to that. Nothing in the state machine may differ between nodes, so lease may
// import no more than this.
var exceptions = map[string]string{"lease": "github.com/tidwall/btree"}

// testLibrary is the only module that the tests of carried packages may add.
const testLibrary = "pgregory.net/rapid"

// reachable lists a package and all that its arrows lead to.
func reachable(from string) []string {
	all := []string{from}
	for _, to := range arrows[from] {
		all = append(all, reachable(to)...)
	}
	return all
}

// isCarried reports whether pkg is a carried package or may be imported by one.
func isCarried(pkg string) bool {
	return slices.ContainsFunc(carried, func(c string) bool { return slices.Contains(reachable(c), pkg) })
}

// checkImports checks the imports of a file against the arrows. Tests are exempt, because
// nobody imports a test, except for the tests of carried packages: "go mod tidy" adds their
// dependencies to the go.sum of every program that uses the package.
func (s *source) checkImports() {
	if _, known := arrows[s.pkg]; !known {
		s.found(s.tree.Name, "arrows", "package %s has no arrows; decide what it may import and add it to scripts/lint/arrows.go", s.pkg)
		return
	}
	light := isCarried(s.pkg)
	if s.test && !light {
		return
	}
	for _, spec := range s.tree.Imports {
		path := strings.Trim(spec.Path.Value, "`\"")
		module, rest, _ := strings.Cut(path, "/")
		switch {
		case s.test:
			if module == "leasehold" && !isCarried(rest) || strings.Contains(module, ".") && path != testLibrary {
				s.found(spec, "arrows", "a test of %s must not import %s, which would reach the go.sum of programs that use the client; move the test to a package like client/internal/integration", s.pkg, path)
			}
		case module == "leasehold":
			if !slices.Contains(reachable(s.pkg), rest) {
				s.found(spec, "arrows", "no arrow leads from %s to %s, see scripts/lint/arrows.go", s.pkg, rest)
			}
		case light && strings.Contains(module, ".") && path != exceptions[s.pkg]:
			s.found(spec, "arrows", "%s must not import %s: programs with our client would have to build it too", s.pkg, path)
		}
	}
}
