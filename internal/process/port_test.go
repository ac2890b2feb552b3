package process

import "testing"

func TestFreeAddress_SkipsPortsThatAnotherCheckHasChosen(t *testing.T) {
	begin := ports.next
	first, err := FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	ports.next = begin // another check begins at the same port, before anything listens on it
	if second, err := FreeAddress(); err != nil || second == first {
		t.Errorf("got %s twice (%v)", second, err)
	}
}

func TestFreeBasePort_SkipsARangeWithAReservedPort(t *testing.T) {
	first, err := FreeBasePort(9)
	if err != nil || first%10 != 0 {
		t.Fatalf("got base %d (%v), want a multiple of 10", first, err)
	}
	closeAll(ports.reserved[:len(ports.reserved)-1]) // only first+9 stays reserved
	ports.next = first - firstPort
	if second, err := FreeBasePort(9); err != nil || second == first {
		t.Errorf("got base %d twice (%v)", second, err)
	}
}
