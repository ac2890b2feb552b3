package serveraddr_test

import (
	"strings"
	"testing"

	"leasehold/internal/serveraddr"
)

func TestParse_ReturnsTheBaseURLOrAnError(t *testing.T) {
	for _, tt := range []struct{ server, want string }{
		{"127.0.0.1:8001", "http://127.0.0.1:8001"},
		{"localhost:8001", "http://localhost:8001"}, // url.Parse alone takes localhost for a scheme
		{"http://n1.example:80/", "http://n1.example:80"},
		{"https://n1.example:443", "https://n1.example:443"},
		{"[::1]:8001", "http://[::1]:8001"},
		{"[fe80::1%eth0]:8001", "http://[fe80::1%25eth0]:8001"},
		{"[fe80::1%25]:8001", "http://[fe80::1%2525]:8001"},
		{"https://[fe80::1%25eth0]:8001", "https://[fe80::1%25eth0]:8001"},
		{"\ufeffHTTPS://n1:1\r\n", "https://n1:1"},
		{"gateway:1/nodes/n1/", "http://gateway:1/nodes/n1"},
		{"", ""},
		{"n1", ""},
		{":8001", ""},
		{"n1:", ""},
		{"n1:http", ""},
		{"n1:0", ""},
		{"n1:65536", ""},
		{"ftp://n1:1", ""},
		{"http://n1:1/v1", ""},
		{"http://n1:1?x=1", ""},
		{"http://u:p@n1:1", ""},
		{"n1: 1", ""},
	} {
		got, err := serveraddr.Parse(tt.server, "http")
		if (err == nil) != (tt.want != "") || err == nil && got.URL() != tt.want {
			t.Errorf("Parse(%q) = %+v, %v; want the URL %q", tt.server, got, err, tt.want)
		}
	}
}

func TestParseList_DefaultsToTLSWithACAOrAFirstServerThatHasIt(t *testing.T) {
	for _, tt := range []struct {
		servers string
		hasCA   bool
		want    string // the scheme of each server, and then the scheme of the list
	}{
		{"a:1 b:1", false, "http http http"},
		{"a:1 http://b:1", true, "https http https"},
		{"https://a:1 b:1", false, "https https https"},
		{"a:1 https://b:1 c:1", false, "http https http http"},
	} {
		list, err := serveraddr.ParseList(strings.Fields(tt.servers), tt.hasCA)
		got := ""
		for _, server := range list.Servers {
			got += server.Scheme + " "
		}
		if got += list.Scheme; got != tt.want || err != nil {
			t.Errorf("%s, CA %v: got %q, %v; want %q", tt.servers, tt.hasCA, got, err, tt.want)
		}
	}
}
