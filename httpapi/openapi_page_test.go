package httpapi

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"leasehold/cluster"
	"leasehold/faults/lab"
	"leasehold/fsm"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// The tests in this file compare the tables of docs/API.md with the code and with openapi.yaml.
// A test in package cli runs the examples of that page.

// pageSections returns the text of each section of docs/API.md by its heading. A section includes
// its subsections of the fourth level.
func pageSections(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile("../docs/API.md")
	if err != nil {
		t.Fatal(err)
	}
	withoutExamples := regexp.MustCompile("(?ms)^```.*?^```").ReplaceAllString(string(page), "")
	sections := make(map[string]string)
	for _, section := range regexp.MustCompile(`\n###? `).Split(withoutExamples, -1) {
		heading, text, _ := strings.Cut(section, "\n")
		sections[heading] = text
	}
	return sections
}

// tableRows returns the cells of all table rows in a text, without the header rows and without
// backquotes.
func tableRows(text string) (rows [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "`", "")) {
		switch {
		case strings.HasPrefix(line, "|-"):
			rows = rows[:len(rows)-1]
		case strings.HasPrefix(line, "| "):
			rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
		}
	}
	return rows
}

// rowOf returns the first table row whose first cell lists the name, or nil.
func rowOf(text, name string) []string {
	for _, row := range tableRows(text) {
		if slices.Contains(strings.Split(row[0], ", "), name) {
			return row
		}
	}
	return nil
}

// The page lists exactly the routes of the server, with their roles and with who serves them.
func TestOpenAPI_PageListsRoutes(t *testing.T) {
	sections, d := pageSections(t), described(t)
	var listed, actual []string
	for _, row := range tableRows(sections["Routes"]) {
		listed = append(listed, row[0]+", "+row[2]+", "+row[3])
	}
	for _, rt := range routes {
		servedBy := "any node"
		if d.operations[keyOf(rt)].replies[307] != nil {
			servedBy = "leader"
		}
		actual = append(actual, keyOf(rt)+", "+servedBy+", "+rt.role.String())
	}
	for _, row := range tableRows(sections["Kubernetes routes"]) {
		if strings.Contains(row[0], " /") {
			listed = append(listed, row[0]+", "+row[1])
		}
	}
	for _, rt := range kubeRoutes() {
		actual = append(actual, keyOf(rt)+", "+rt.role.String())
		for _, name := range rt.query {
			if !strings.Contains(sections["Kubernetes routes"], "`"+name+"`") {
				t.Errorf("docs/API.md does not mention the parameter %s of %s", name, keyOf(rt))
			}
		}
	}
	for _, fault := range differ("routes in docs/API.md", listed, actual) {
		t.Error(fault)
	}
}

// The section of each call has its request fields, its query parameters and its errors.
func TestOpenAPI_PageDescribesCalls(t *testing.T) {
	// The section "Error codes" explains these statuses once for all calls.
	common := []int{200, 307, 400, 403, 408, 413, 500, 503, 504}
	sections, d := pageSections(t), described(t)
	for _, rt := range routes {
		call := keyOf(rt)
		entry := rowOf(sections["Routes"], call)
		if entry == nil {
			continue // TestOpenAPI_PageListsRoutes reports it
		}
		heading, _, _ := strings.Cut(strings.TrimPrefix(entry[1], "["), "]")
		section := sections[heading]
		mentioned := append([]string{call}, rt.query...)
		for status, r := range d.operations[call].replies {
			if !slices.Contains(common, status) {
				mentioned = append(mentioned, r.codes...)
			}
		}
		for _, word := range mentioned {
			if !strings.Contains(section, "`"+word+"`") {
				t.Errorf("docs/API.md: the section %q does not mention %s", heading, word)
			}
		}
		fields := requestTypes[call].fields
		for i, name := range fields.Names {
			if row := rowOf(section, name); row == nil {
				t.Errorf("docs/API.md: the section %q has no row for the field %s", heading, name)
			} else if required := i < fields.Required; required != (row[1] == "required") {
				t.Errorf("docs/API.md: the section %q has the default %q for %s, but required is %v", heading, row[1], name, required)
			}
		}
	}
}

// The page lists exactly the error codes of openapi.yaml, with their statuses.
func TestOpenAPI_PageListsCodes(t *testing.T) {
	var listed []string
	for _, row := range tableRows(pageSections(t)["Error codes"]) {
		listed = append(listed, row[0]+" "+row[1])
	}
	for _, fault := range differ("codes in docs/API.md", listed, described(t).codes()) {
		t.Error(fault)
	}
}

// The table of limits has the numbers of the code.
func TestOpenAPI_PageListsLimits(t *testing.T) {
	defaults := cluster.DefaultConfig()
	limits := map[string][]any{
		"renewals":             {lease.MaxRenewals},
		"calls":                {wire.MaxCalls},
		"limit":                {cluster.MaxPage, traceLimit.Max},
		"request body":         {maxBody >> 10, bodyTimeout.Seconds()},
		"request headers":      {maxHeaderBytes >> 10, headerTimeout.Seconds()},
		"idle connection":      {idleTimeout.Minutes()},
		"slow reader":          {writeTimeout.Seconds(), maxBlocked.Seconds(), maxBehind},
		"leases":               {defaults.MaxLeases},
		"waiters":              {defaults.MaxWaiters},
		"registers":            {defaults.MaxRegisters},
		"active faults":        {lab.MaxActive},
		"ended grants":         {lease.EndedKept},
		"events":               {fsm.EventsKept},
		"writes of a register": {lease.WritesKept},
		"queue":                {cluster.MaxQueueView},
	}
	for _, name := range []string{"name", "holder", "request_id", "value", "reason"} {
		limits[name] = []any{textBoundsOf[name][1]}
	}
	for _, name := range []string{"token", "reclaim_token", "ttl_ms", "wait_ms", "lock_delay_ms", "slots", "for_ms", "duration_ms"} {
		limits[name] = []any{intBoundsOf[name].Min, intBoundsOf[name].Max}
	}
	table, number := pageSections(t)["Limits"], regexp.MustCompile(`\d+`)
	for _, subject := range slices.Sorted(maps.Keys(limits)) {
		row := strings.Join(rowOf(table, subject), " ")
		numbers := number.FindAllString(strings.ReplaceAll(row, ",", ""), -1)
		for _, want := range limits[subject] {
			if !slices.Contains(numbers, fmt.Sprint(want)) {
				t.Errorf("docs/API.md: the limit of %s should mention %v, but its row is %q", subject, want, row)
			}
		}
	}
}
