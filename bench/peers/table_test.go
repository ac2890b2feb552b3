package main

import "testing"

// values returns measurements without a cost.
func values(all ...float64) (found []measurement) {
	for _, value := range all {
		found = append(found, measurement{value: value})
	}
	return found
}

func TestTables_CompareWhatWasMeasured(t *testing.T) {
	cycle, crash := works[0].counts, faults[0].label
	found := results{
		{cycle, 1, "etcd"}:       {{300, 1500, 10}, {100, 4000, 30}, {1200, 900, 20}},
		{cycle, 1, "ZooKeeper"}:  values(200),
		{cycle, 1, "leasehold"}:  values(400, 500),
		{cycle, 1, "baseline"}:   values(500),
		{cycle, 64, "leasehold"}: values(12345),
		{crash, 1, "etcd"}:       values(1600, 1100, 1300),
		{crash, 1, "ZooKeeper"}:  values(1050),
		{crash, 1, "leasehold"}:  values(20, 40),
		{crash, 1, "baseline"}:   values(900),
		{crash, 64, "etcd"}:      values(1500),
		{crash, 64, "leasehold"}: values(100),
	}
	for line, want := range map[string]string{
		"-works cycle,crash -clients 1,64 -busy 1,64": `
| rate (CPU µs per operation: nodes + clients) | clients | etcd | ZooKeeper | leasehold | leasehold / best other |
|---|---|---|---|---|---|
| acquire + release, cycles/s | 1 | 300 (1,500 + 20) | 200 | 450 | 1.50 |
| acquire + release, cycles/s | 64 | – | – | 12,345 | – |

| gap in ms: median (range; trials) | busy clients | etcd | ZooKeeper | leasehold | best other / leasehold |
|---|---|---|---|---|---|
| crashed leader (kill -9) | 1 | 1,300 (1,100–1,600; 3) | 1,050 (1,050–1,050; 1) | 30 (20–40; 2) | 35.00 |
| crashed leader (kill -9) | 64 | 1,500 (1,500–1,500; 1) | – | 100 (100–100; 1) | 15.00 |
`,
		"-works cycle -clients 1 -peers etcd,leasehold -baseline old": `
| rate (CPU µs per operation: nodes + clients) | clients | etcd | leasehold | baseline | leasehold / best other | leasehold / baseline |
|---|---|---|---|---|---|---|
| acquire + release, cycles/s | 1 | 300 (1,500 + 20) | 450 | 500 | 1.50 | 0.90 |
`,
		"-works crash -peers leasehold -baseline old": `
| gap in ms: median (range; trials) | busy clients | leasehold | baseline | baseline / leasehold |
|---|---|---|---|---|
| crashed leader (kill -9) | 1 | 30 (20–40; 2) | 900 (900–900; 1) | 30.00 |
`,
		"-works cycle -clients 1 -peers etcd": `
| rate (CPU µs per operation: nodes + clients) | clients | etcd |
|---|---|---|
| acquire + release, cycles/s | 1 | 300 (1,500 + 20) |
`,
	} {
		c, err := parseLine(line)
		if err != nil {
			t.Fatal(err)
		}
		if got := "\n" + c.tables(found); got != want {
			t.Errorf("%s: got%swant%s", line, got, want)
		}
	}
}
