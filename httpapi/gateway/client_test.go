package gateway

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sendWithStrayByte sends a request on a new connection, and then a byte that hides a later
// disconnect from net/http.
func (w *world) sendWithStrayByte(call, body string) net.Conn {
	w.t.Helper()
	conn, err := w.Net.Host("client:1").Dial(w.t.Context(), gatewayAddress)
	if err != nil {
		w.t.Fatal(err)
	}
	_, _ = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", call, len(body), body)
	synctest.Wait()
	if _, err := fmt.Fprint(conn, "\n"); err != nil {
		w.t.Fatal(err)
	}
	return conn
}

// delayNodes makes the gateway's first request wait for the probes.
func (w *world) delayNodes() {
	for _, id := range w.Running() {
		w.Net.Delay(id+":8000", gatewayAddress, 50*time.Millisecond)
	}
}

func TestDisconnect_AfterMoreBytes_RemovesTheWaiter(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.expect(200, "", "POST /v1/acquire", alice)
		for _, prefix := range []string{"", "/nodes/" + w.Leader().ID()} {
			conn := w.sendWithStrayByte("POST "+prefix+"/v1/acquire", bobWaits)
			time.Sleep(2 * time.Second)
			w.expect(200, `"waiters":1`, "GET /v1/leases/job", "")
			conn.Close()
			time.Sleep(2 * time.Second)
			w.expect(200, `"waiters":0`, "GET /v1/leases/job", "")
		}
	})
}

func TestDisconnect_BeforeAWriteIsSent_DropsTheWrite(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		w.delayNodes()
		w.sendWithStrayByte("POST /v1/acquire", alice).Close()
		w.sendWithStrayByte("PUT /nodes/"+w.Leader().ID()+"/v1/registers/r", `{"value":"late"}`).Close()
		time.Sleep(2 * time.Second)
		w.expect(200, `"state":"free"`, "GET /v1/leases/job", "")
		w.expect(200, `"accepted":1`, "PUT /v1/registers/r", `{"value":"new"}`)
	})
}

func TestDisconnect_DoesNotDropAReleaseOrARevoke(t *testing.T) {
	for path, field := range map[string]string{"/v1/release": "holder", "/v1/revoke": "reason"} {
		t.Run(strings.TrimPrefix(path, "/v1/"), func(t *testing.T) {
			inWorld(t, options{}, func(w *world) {
				token := w.expect(200, "", "POST /v1/acquire", alice).header.Get("X-Leasehold-Index")
				time.Sleep(2 * silentAfter) // so that the gateway must find the leader again
				w.delayNodes()
				ctx, disconnect := context.WithCancel(w.t.Context())
				w.begin(ctx, "POST "+path, fmt.Sprintf(`{"name":"job",%q:"alice","token":%s}`, field, token))
				synctest.Wait()
				disconnect()
				time.Sleep(2 * time.Second)
				w.expect(200, `"state":"free"`, "GET /v1/leases/job", "")
			})
		})
	}
}

func TestDisconnect_DoesNotDropTheReleasesInABatch(t *testing.T) {
	for _, others := range []string{"", `,{"acquire":{"name":"other","holder":"alice","ttl_ms":1000}}`} {
		inWorld(t, options{}, func(w *world) {
			token := w.expect(200, "", "POST /v1/acquire", alice).header.Get("X-Leasehold-Index")
			time.Sleep(2 * silentAfter) // so that the gateway must find the leader again
			w.delayNodes()
			w.sendWithStrayByte("POST /v1/batch", `{"calls":[{"release":{"name":"job","holder":"alice","token":`+token+`}}`+others+`]}`).Close()
			time.Sleep(2 * time.Second)
			w.expect(200, `"state":"free"`, "GET /v1/leases/job", "")
		})
	}
}
