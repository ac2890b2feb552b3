package browser_test

import "testing"

// The panel shows the register that somebody writes to, until the user chooses one.
func TestRegisters_TheOneInUse(t *testing.T) {
	c := startCluster(t, 1)
	leader := c.leader(t)
	write := func(name, value string) {
		if err := c.ask(leader, "PUT", "/v1/registers/"+name, map[string]string{"value": value}, nil); err != nil {
			t.Fatal(err)
		}
	}
	write("report", "by alice")
	p := open(t, c.url(leader)+"/#open=registers")
	p.waitForText(t, "#register", "by alice")
	p.submit(t, "write", map[string]string{"name": "mine", "value": "my own"})
	p.waitForText(t, "#register", "my own")
	write("another", "by bob")
	write("mine", "by carol")
	p.waitForText(t, "#register", "by carol")

	// A refusal stays in sight when the register has forgotten it.
	p.submit(t, "write", map[string]string{"token": "2"})
	p.waitForText(t, "#register", "Highest token: 2")
	p.submit(t, "write", map[string]string{"token": "1"})
	p.waitForText(t, "#register", "refused")
	for range 16 {
		write("mine", "again")
	}
	p.waitForText(t, "#register", "16 times")
	p.waitForText(t, "#register", "Refused before these 16 writes")

	// Nothing of one register stays under the name of another.
	p.submit(t, "write", map[string]string{"name": "my report"})
	p.waitFor(t, "document.getElementById('register').innerText === ''")
	p.waitForText(t, "#unread", "Not read: ")
	p.submit(t, "write", map[string]string{"name": "a/../mine"})
	p.waitForText(t, "#written", "Nothing was sent.")
}
