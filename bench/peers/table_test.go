package main

import "testing"

func TestTables_CompareWhatWasMeasured(t *testing.T) {
	cycle, crash := works[0].counts, faults[0].label
	found := results{
		{cycle, 1, "etcd"}:       {300, 100, 1200},
		{cycle, 1, "ZooKeeper"}:  {200},
		{cycle, 1, "leasehold"}:  {400, 500},
		{cycle, 1, "baseline"}:   {500},
		{cycle, 64, "leasehold"}: {12345},
		{crash, 1, "etcd"}:       {1600, 1100, 1300},
		{crash, 1, "ZooKeeper"}:  {1050},
		{crash, 1, "leasehold"}:  {20, 40},
		{crash, 1, "baseline"}:   {900},
		{crash, 64, "etcd"}:      {1500},
		{crash, 64, "leasehold"}: {100},
	}
	for line, want := range map[string]string{
		"-works cycle,crash -clients 1,64 -busy 1,64": `
| work | clients | etcd | ZooKeeper | leasehold | leasehold / best other |
|---|---|---|---|---|---|
| acquire + release, cycles/s | 1 | 300 | 200 | 450 | 1.50 |
| acquire + release, cycles/s | 64 | – | – | 12,345 | – |

| gap in ms: median (range; trials) | busy clients | etcd | ZooKeeper | leasehold | best other / leasehold |
|---|---|---|---|---|---|
| crashed leader (kill -9) | 1 | 1,300 (1,100–1,600; 3) | 1,050 (1,050–1,050; 1) | 30 (20–40; 2) | 35.00 |
| crashed leader (kill -9) | 64 | 1,500 (1,500–1,500; 1) | – | 100 (100–100; 1) | 15.00 |
`,
		"-works cycle -clients 1 -peers etcd,leasehold -baseline old": `
| work | clients | etcd | leasehold | baseline | leasehold / best other | leasehold / baseline |
|---|---|---|---|---|---|---|
| acquire + release, cycles/s | 1 | 300 | 450 | 500 | 1.50 | 0.90 |
`,
		"-works crash -peers leasehold -baseline old": `
| gap in ms: median (range; trials) | busy clients | leasehold | baseline | baseline / leasehold |
|---|---|---|---|---|
| crashed leader (kill -9) | 1 | 30 (20–40; 2) | 900 (900–900; 1) | 30.00 |
`,
		"-works cycle -clients 1 -peers etcd": `
| work | clients | etcd |
|---|---|---|
| acquire + release, cycles/s | 1 | 300 |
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
