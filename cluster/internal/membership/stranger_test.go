package membership

import "testing"

func TestIsAddressOf_AcceptsOtherSpellingsUnlessDNSWasInvolved(t *testing.T) {
	for _, tt := range []struct {
		dialed, advertised string
		want               bool
	}{
		{"N1.example:8001", "n1.example:8001", true},
		{"127.0.0.1:8001", "localhost:8001", true},
		{"localhost:8001", "[::1]:8001", true},
		{"10.0.0.1:8001", "n1.example:8001", true},
		{"10.0.0.1:8001", "10.0.0.2:8001", false},
		{"127.0.0.1:8001", "localhost:8002", false},
		{"n1.example:8001", "10.0.0.1:8001", false},
		{"n1.blue:8001", "n1.green:8001", false},
		{"", "n1.example:8001", false},
	} {
		if got := isAddressOf(tt.dialed, tt.advertised); got != tt.want {
			t.Errorf("isAddressOf(%q, %q) = %v, want %v", tt.dialed, tt.advertised, got, tt.want)
		}
	}
}
