package httpapi

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"leasehold/httpapi/wire/decode"
	"leasehold/lease"
)

// The tests in this file compare the tables of two pages with the code. A test in package cli runs the
// examples of the first page.
const (
	apiPage  = "../docs/use/api.md"
	kubePage = "../examples/kube-elector/README.md"
)

// pageSections returns the text of each section of a page by its heading.
func pageSections(t *testing.T, path string) map[string]string {
	t.Helper()
	page, err := os.ReadFile(path)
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

// Every error code on the page exists with that status.
func TestOpenAPI_PageNamesExistingCodes(t *testing.T) {
	codes, rows := described(t).codes(), tableRows(pageSections(t, apiPage)["Error codes"])
	for _, row := range rows {
		for code := range strings.SplitSeq(row[1], ", ") {
			exists := func(status string) bool { return slices.Contains(codes, status+" "+code) }
			if !slices.ContainsFunc(strings.Split(row[0], ", "), exists) {
				t.Errorf("%s: there is no code %s with the status %s", apiPage, code, row[0])
			}
		}
	}
	if len(rows) == 0 {
		t.Errorf("%s lists no codes", apiPage)
	}
}

// The page lists every field of an acquire, and its limits have the numbers of the code.
func TestOpenAPI_PageHasTheFieldsAndLimits(t *testing.T) {
	sections := pageSections(t, apiPage)
	for _, name := range decode.AcquireFields.Names {
		if rowOf(sections["Acquire"], name) == nil {
			t.Errorf("%s has no row for the field %s", apiPage, name)
		}
	}
	for subject, limits := range map[string][]any{
		"name":          {lease.MaxNameLen},
		"slots":         {lease.MaxSlots},
		"ttl_ms":        {defaultTTL.Min, defaultTTL.Max / 3_600_000},
		"wait_ms":       {lease.MaxWait.Minutes()},
		"lock_delay_ms": {lease.MaxLockDelay.Minutes()},
		"value":         {lease.MaxValueLen},
		"request body":  {maxBody >> 10},
		"slow reader":   {writeTimeout.Seconds(), maxBlocked.Seconds()},
	} {
		row := strings.Join(rowOf(sections["Limits"], subject), " ")
		numbers := regexp.MustCompile(`\d+`).FindAllString(strings.ReplaceAll(row, ",", ""), -1)
		for _, want := range limits {
			if !slices.Contains(numbers, fmt.Sprint(want)) {
				t.Errorf("%s: the limit of %s should mention %v, but its row is %q", apiPage, subject, want, row)
			}
		}
	}
}

// The Kubernetes routes are not in openapi.yaml, so their page lists all of them.
func TestKube_PageListsRoutes(t *testing.T) {
	section := pageSections(t, kubePage)["Kubernetes routes"]
	var listed, actual []string
	for _, row := range tableRows(section) {
		if strings.Contains(row[0], " /") {
			listed = append(listed, row[0]+", "+row[1])
		}
	}
	for _, rt := range kubeRoutes() {
		actual = append(actual, keyOf(rt)+", "+rt.role.String())
		for _, name := range rt.query {
			if !strings.Contains(section, "`"+name+"`") {
				t.Errorf("%s does not mention the parameter %s of %s", kubePage, name, keyOf(rt))
			}
		}
	}
	for _, mismatch := range differ("routes in "+kubePage, listed, actual) {
		t.Error(mismatch)
	}
}
