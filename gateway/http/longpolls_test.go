package http_test

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/replication"
)

// A long poll delivers nothing after its caller has lost access, and the message costs the subscription no attempt.
func TestLongPollFailsWhenAccessIsLost(t *testing.T) {
	t.Parallel()
	polls := [][2]string{{"GET", "/messages?wait=60"}, {"POST", "/subscriptions/local/pull?wait=60"}, {"POST", "/subscriptions/global/pull?wait=60"}}
	for _, loss := range []string{"key", "role", "ticket"} {
		t.Run(loss, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newWorld(t)
				w.good(202, "POST", ordersStream, "")
				for _, scope := range []string{"local", "global"} {
					w.good(200, "PUT", ordersStream+"/subscriptions/"+scope, `{"attempts":1,"scope":"`+scope+`"}`)
				}
				ann := w.caller("ann", readsOrders)
				if loss == "ticket" {
					ann = []string{"Authorization", "Bearer " + field(t, w.good(201, "POST", base+"/ticket", `{"seconds":5}`, ann...), "token").Str()}
				}
				answers := make(chan answer, len(polls))
				for _, p := range polls {
					go func() { answers <- w.call(p[0], ordersStream+p[1], "", ann...) }()
				}
				time.Sleep(10 * time.Second) // virtual time
				switch loss {
				case "key":
					if err := w.access.DropKey(t.Context(), "demo", "ann"); err != nil {
						t.Fatal(err)
					}
				case "role":
					if err := w.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: "ann"}, "_system", nil); err != nil {
						t.Fatal(err)
					}
				}
				if time.Sleep(2 * time.Second); loss != "ticket" && len(answers) < len(polls) {
					t.Errorf("%s: %d polls still wait", loss, len(polls)-len(answers))
				}
				w.good(202, "POST", ordersStream+"/publish", `"secret"`)
				for range polls {
					if a := <-answers; a.status != 401 && a.status != 403 || strings.Contains(a.body, "secret") {
						t.Errorf("%s: a poll ends with %d %s", loss, a.status, a.body)
					}
				}
				synctest.Wait()
				for _, p := range polls[1:] {
					if a := w.call(p[0], ordersStream+p[1], ""); !strings.Contains(a.body, "secret") || strings.Contains(a.body, "failed") {
						t.Errorf("%s: the next consumer gets %s", loss, a.body)
					}
				}
			})
		})
	}
}

func TestSessionOfALongPollCoversItsMessages(t *testing.T) {
	t.Parallel()
	for _, poll := range [][2]string{{"GET", "/messages?wait=60"}, {"POST", "/subscriptions/s/pull?wait=60"}} {
		t.Run(poll[0], func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newWorld(t)
				w.loseSyd() // a token leaves out the writes that all locations have
				w.good(202, "POST", ordersStream, "")
				w.good(200, "PUT", ordersStream+"/subscriptions/s", `{"scope":"local"}`)
				answers := make(chan answer, 1)
				go func() { answers <- w.call(poll[0], ordersStream+poll[1], "") }()
				time.Sleep(time.Second + 3*time.Millisecond) // in virtual time, and between the ticks of background work
				want := w.call("POST", ordersStream+"/publish", `"late"`).header.Get("Selvedge-Session")
				a := <-answers
				if got := a.header.Get("Selvedge-Session"); got == "" || got != want || !strings.Contains(a.body, "late") {
					t.Errorf("%s: session %q with %s, want the publisher's %q", poll[1], got, a.body, want)
				}
			})
		})
	}
}

// A request that waits for other locations is refused when its ticket has expired by the end of the wait.
func TestRequestFailsIfTicketExpiresDuringWait(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", readsOrders)
		slow := func(replication.Want) { time.Sleep(10 * time.Second) } // virtual time
		w.arrives.Store(&slow)                                          // runs during each wait for other locations
		for _, c := range [][4]string{
			{"GET", "/document/orders/a1", "", "bounded=1ms"},
			{"GET", "/document/orders/a1", "", "stable"},
			{"POST", "/cursor", `{"query":"FOR o IN orders RETURN o"}`, "bounded=1ms"},
		} {
			ticket := field(t, w.good(201, "POST", base+"/ticket", `{"seconds":5}`, ann...), "token").Str()
			if a := w.call(c[0], base+c[1], c[2], "Authorization", "Bearer "+ticket, "Selvedge-Consistency", c[3], "Selvedge-Deadline", "1m"); a.status != 401 {
				t.Errorf("%v: %d %s", c, a.status, a.body)
			}
		}
	})
}

// A write whose body arrives after the caller's API key was removed is refused.
func TestWriteFailsIfAPIKeyIsRemovedDuringUpload(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", ordersStream, "")
		ann := w.caller("ann", writesOrders)
		body, sender := io.Pipe()
		hr, reply := httptest.NewRequest("POST", "http://localhost"+ordersStream+"/publish", body), httptest.NewRecorder()
		hr.Header.Set(ann[0], ann[1])
		go func() {
			time.Sleep(2 * time.Second) // virtual time
			if err := w.access.DropKey(t.Context(), "demo", "ann"); err != nil {
				t.Error(err)
			}
			_, _ = io.WriteString(sender, "late") // the test checks the reply instead of this error
			_ = sender.Close()
		}()
		if w.server.ServeHTTP(reply, hr); reply.Code != 401 {
			t.Errorf("%d %s", reply.Code, reply.Body)
		}
	})
}
