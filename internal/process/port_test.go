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
