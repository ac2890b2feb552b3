package scripts_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// These tests run the manual's recipes for several machines. Each test has its own namespaces, in which the
// printed addresses, ports and directories exist, and whose processes all end with the test.

var shellBlock = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```")

// recipe returns the sh blocks between a heading of a page and the next heading. The caller runs each of
// them, so it states their number.
func recipe(t *testing.T, page, heading string, count int) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, match := range shellBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != count {
		t.Fatalf("the section %q of %s has %d blocks of commands, want %d", heading, page, len(blocks), count)
	}
	return blocks
}

// machines prepares the namespaces. The home directory stands for a clone in which leasehold is built.
const machines = `set -e
ip link set lo up
for n in 1 2 3; do ip address add 10.0.0.$n/32 dev lo; done
cd "$HOME"
mkdir bin
ln -s "$LEASEHOLD" bin/leasehold
PATH=$HOME/bin:$PATH
printf '127.0.0.1 localhost\n10.0.0.1 lab.example\n' >hosts
mount --bind hosts /etc/hosts
make() { command make -C "$CLONE" --assume-old=build "$@"; }
await() { curl -fsS -o /dev/null --retry 60 --retry-delay 1 --retry-all-errors "$@"; }
`

// onMachines runs the lines of a bash script in new namespaces.
func onMachines(t *testing.T, lines ...string) result {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a cluster and waits for its elections")
	}
	t.Parallel()
	unshare := []string{"--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"}
	if out, err := exec.Command("unshare", append(unshare, "ip", "link")...).CombinedOutput(); err != nil {
		stop := t.Skipf
		if os.Getenv("CI") != "" {
			stop = t.Fatalf
		}
		stop("NOT TESTED: this recipe needs namespaces and the program ip: %v\n%s", err, out)
	}
	clone, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	s := shell{env: []string{"HOME=" + home, "CLONE=" + clone, "LEASEHOLD=" + program, "LEASEHOLD_CLUSTER_DIR=" + home + "/cluster", "no_proxy=*", "MAKEFLAGS="}}
	return s.run(t, "unshare", append(unshare, "bash", "-c", machines+strings.Join(lines, "\n"))...)
}

// startNodes runs the command of n1 for three nodes, and sets $n1 to $n3 to their process IDs. The nodes
// share one file system, so each has its own directory in place of the printed directory.
func startNodes(serve, directory string) (script string) {
	for n := 1; n <= 3; n++ {
		own := strings.NewReplacer(
			"--id n1 --address 10.0.0.1", fmt.Sprintf("--id n%d --address 10.0.0.%[1]d", n),
			"/10.0.0.1", fmt.Sprintf("/10.0.0.%d", n),
			directory, fmt.Sprintf("data%d", n),
		)
		script += fmt.Sprintf("%s 2>n%d.log &\nn%[2]d=$!\n", strings.TrimSpace(own.Replace(serve)), n)
	}
	return script
}

func TestRecipe_ThreeLabMachines(t *testing.T) {
	blocks := recipe(t, "operate/classroom.md", "Three lab machines", 3)
	r := onMachines(t,
		"set -m # as in a terminal, where Ctrl-Z works",
		startNodes(blocks[0], "/var/tmp/leasehold-$USER"),
		"await http://10.0.0.2:8001/readyz",
		blocks[1],
		`leader=$(leasehold status | awk '$3 == "leader" { print $1 }')`,
		`follower=$(leasehold status | awk '$3 == "follower" { print $2; exit }')`,
		`curl -fsS -H 'Accept: text/html' "http://$follower/" | grep '<title>'`,
		`kill -TSTP "${!leader}"`,
		`until grep -q '^State:.T' "/proc/${!leader}/status"; do :; done`,
		"echo after the failover", blocks[2],
		`curl -fsS "http://$follower/v1/trace?limit=20000" | grep -o '"rpc":"request_vote"' | uniq`,
		`kill -CONT "${!leader}"`,
		`await "http://10.0.0.${leader#n}:8001/readyz"`,
	)
	r.expect(t, 0, `"rpc":"request_vote"`)
	if _, after, _ := strings.Cut(r.text, "after the failover"); !strings.Contains(collapseSpaces(after), "holder alice") {
		t.Errorf("alice does not hold her lease after the failover:\n%s", r.text)
	}
}

func TestRecipe_OneClusterForTheWholeRoom(t *testing.T) {
	blocks := recipe(t, "operate/classroom.md", "One cluster for the whole room", 2)
	const browser = "curl -fsS -H 'Origin: http://lab.example:8110' http://lab.example:8110"
	const carol = "leasehold acquire --holder carol --ttl 1h --timeout 1m jobs/daily"
	for name, before := range map[string]string{
		"no cluster":          "",
		"cluster of README":   "make cluster NODES=5; " + carol,
		"three running nodes": "make cluster; " + carol,
		"three stopped nodes": "make cluster; " + carol + "; make stop",
	} {
		t.Run(name, func(t *testing.T) {
			r := onMachines(t,
				before,
				"export LEASEHOLD_SERVER=10.0.0.1:8001 # from the other recipe",
				strings.TrimSpace(blocks[0])+" &",
				"await http://lab.example:8110/readyz",
				"echo the room is open",
				blocks[1],
				"leasehold get --server lab.example:8110 jobs/daily",
				"leasehold members --server lab.example:8110",
				browser+"/ -H 'Accept: text/html' | grep '<title>'",
				browser+"/ | sed -n 's/^Try: //p' | tee /dev/stderr | sh",
				browser+`/nodes/n2/v1/faults -d '{"fault":"cut","duration_ms":1}'`,
				browser+`/nodes/n2/v1/control -d '{"node":"n1","action":"kill"}'`,
				"make wipe",
			)
			r.expect(t, 0, "slow mode is on", `{"name":"jobs/daily","holder":"alice"`, "5 voters", "<title>",
				"'http://lab.example:8110/v1/acquire'", `{"name":"demo","holder":"me","token"`, `"fault":"cut"`, `"state":"dead"`, "deleted the cluster")
			setup, _, _ := strings.Cut(r.text, "the room is open")
			if got, want := strings.Contains(setup, "deleted the cluster"), before != ""; got != want {
				t.Errorf("the recipe reports a deleted cluster: %v, want %v:\n%s", got, want, setup)
			}
		})
	}
}

func TestRecipe_FencedJobAfterTheREADME(t *testing.T) {
	job := recipe(t, "use/commands.md", "`exec` and `elect`", 5)
	onMachines(t,
		"PATH=${PATH#*:} # the README does not put leasehold into PATH",
		"make cluster",
		job[0],
		"bin/leasehold register get --json jobs/disk",
		"make wipe",
	).expect(t, 0, `"accepted":1,"refused":0`)
}

func TestRecipe_FencedJobOnTheProtectedCluster(t *testing.T) {
	cluster := recipe(t, "operate/security.md", "Start a protected cluster", 6)
	job := recipe(t, "use/commands.md", "`exec` and `elect`", 5)
	onMachines(t,
		cluster[1], cluster[2], cluster[3],
		"cp tls/* . # in place of the installation, which needs another user",
		strings.ReplaceAll(startNodes(cluster[0], "/var/lib/leasehold"), "/etc/leasehold/", ""),
		"await --cacert tls/ca.pem https://10.0.0.1:8001/readyz",
		`cd "$HOME"`, job[1], job[0],

		// In the second run, the job's grant ends during its work, and exec has not noticed that yet.
		`printf '%s\n' '#!/bin/sh' 'leasehold revoke --key-file "$HOME/leasehold-secrets/operator.key" --token "$LEASEHOLD_TOKEN" --reason test jobs/nightly' >bin/df`,
		"chmod +x bin/df",
		"leasehold exec --ttl 10m jobs/nightly -- ./nightly.sh || echo the job failed",
		"leasehold register get --json jobs/disk",
	).expect(t, 0, "the job failed", `"accepted":1,"refused":1`)
}

// The test plays the part of systemd: it starts the nodes with the flags that the recipe has written last.
func TestRecipe_Systemd_LeavesFlagsThatFormNoCluster(t *testing.T) {
	cluster := recipe(t, "operate/security.md", "Start a protected cluster", 6)
	flags := recipe(t, "operate/README.md", "Run a node with systemd", 2)
	boot := func(assignment string) string {
		_, words, _ := strings.Cut(strings.ReplaceAll(assignment, `"`, ""), "LEASEHOLD_SERVE_FLAGS=")
		return strings.ReplaceAll(startNodes("leasehold serve --data DATA "+words, "DATA"), "/etc/leasehold/", "tls/")
	}
	const shutDown = "kill -9 $n1 $n2 $n3; wait"
	const awaitLeader = "await --cacert tls/ca.pem https://10.0.0.1:8001/readyz"
	onMachines(t,
		cluster[1], cluster[2], cluster[3], "cp node.keys tls",
		boot(flags[0]), awaitLeader, cluster[5],
		"leasehold acquire --holder alice --ttl 1h --timeout 1m jobs/daily",
		shutDown, boot(flags[1]), awaitLeader,
		"echo after the reboot: $(leasehold get --timeout 1m jobs/daily | grep holder)",
		shutDown, "rm -r data1 data2 data3", boot(flags[1]),
		`for _ in $(seq 600); do
			reason=$(curl -s --cacert tls/ca.pem https://10.0.0.1:8001/readyz) || true
			[[ $reason == *'leads to a cluster yet'* ]] && break
			sleep 0.1
		done`,
		`echo "$reason"`,
	).expect(t, 0, "after the reboot: holder alice", "none of the given addresses leads to a cluster yet")
}
