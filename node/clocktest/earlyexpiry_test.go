package clocktest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// serveAhead lets syd serve alone with a clock that is ahead, and returns when the others have confirmed the corrected one.
func serveAhead(p *testplanet.Planet) {
	p.Settle(fabric)
	p.Pass(storeTime)
	heal := restartAlone(p, 72*time.Hour)
	p.Pass(storeTime)
	heal()
	p.Eventually(func() error { return checkServed(p.Call("syd", fabric, "GET /mesh/events"), "72h0m0s ahead") })
	p.SetClock("syd", 0)
	p.Pass(storeTime)
}

func TestRedisKeysOutlastAStartAhead(t *testing.T) {
	for name, isLocal := range map[string]bool{"replicated": false, "local": true} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := testplanet.New(t, "fra", "syd", "tok")
				expect := func(command, want string) {
					t.Helper()
					if got := member(p.Call("syd", fabric, "POST /redis/cache "+command), "result").String(); got != want {
						t.Errorf("%s gives %s, want %s", command, got, want)
					}
				}
				p.Call("syd", fabric, fmt.Sprintf(`POST /collection {"name": "cache", "isLocal": %t}`, isLocal))
				expect(`["SET", "visits", "7", "EX", "3600"]`, `"OK"`)
				serveAhead(p)
				expect(`["GET", "visits"]`, `"7"`)
				expect(`["INCR", "visits"]`, "8")
				// The others would remove the key before they get an extension.
				for _, command := range []string{`["EXPIRE", "visits", "7200"]`, `["PERSIST", "visits"]`} {
					if _, err := p.Try("syd", fabric, "POST /redis/cache "+command); isLocal && err != nil || !isLocal && !hasStatus(err, http.StatusServiceUnavailable) {
						t.Errorf("%s gets %v", command, err)
					}
				}
				expect(`["SET", "visits", "9"]`, `"OK"`)
				expect(`["EXPIRE", "visits", "2"]`, "1")
				p.Pass(3 * time.Second)
				expect(`["EXISTS", "visits"]`, "0")
			})
		})
	}
}

func TestPublishedExpiryWaitsAfterAStartAhead(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd", "tok")
		const lifetime = 2 * time.Minute
		p.Call("syd", fabric, `POST /collection {"name": "carts", "isLocal": true, "events": true}`)
		p.Call("syd", fabric, `POST /index?collection=carts {"type": "ttl", "fields": ["until"], "expireAfter": 0}`)
		p.Call("syd", fabric, fmt.Sprintf(`POST /document/carts {"_key": "ana", "until": %d}`, time.Now().Add(lifetime).Unix()))
		serveAhead(p)
		if _, err := p.Try("syd", fabric, "GET /document/carts/ana"); err != nil {
			t.Error(err)
		}
		if n := countMessages(p, "syd", "carts:events"); n != 1 {
			t.Fatalf("%d events are published, want only that of the insert", n)
		}
		p.Pass(lifetime)
		p.Await("the event of the expiry", func() bool { return countMessages(p, "syd", "carts:events") == 2 })
	})
}

func TestWritesRefuseAnEarlyExpiryAfterAStartAhead(t *testing.T) {
	for name, isLocal := range map[string]bool{"replicated": false, "local": true} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := testplanet.New(t, "fra", "syd", "tok")
				until := time.Now().Add(time.Hour)
				p.Call("syd", fabric, `POST /collection {"name": "orders"}`)
				p.Call("syd", fabric, fmt.Sprintf(`POST /collection {"name": "carts", "isLocal": %t}`, isLocal))
				p.Call("syd", fabric, `POST /index?collection=carts {"type": "ttl", "name": "ending", "fields": ["until"], "expireAfter": 0}`)
				for key, at := range map[string]time.Time{"ana": until, "old": time.Now().Add(time.Second), "far": until.Add(100 * time.Hour)} {
					p.Call("syd", fabric, fmt.Sprintf(`POST /document/carts {"_key": %q, "items": 1, "until": %d}`, key, at.Unix()))
				}
				serveAhead(p)
				for _, request := range []string{
					`PATCH /document/carts/ana {"items": 2}`,
					`POST /document/carts {"_key": "ana"}`,
					`DELETE /document/carts/ana`,
					`POST /cursor {"query": "INSERT {_key: 'ana'} INTO carts"}`,
					`POST /cursor {"query": "FOR c IN carts UPDATE c WITH {items: 2} IN carts"}`,
					`POST /cursor {"query": "FOR c IN carts INSERT {items: c.items} INTO orders"}`,
					`DELETE /index/carts/ending`,
				} {
					_, err := p.Try("syd", fabric, request)
					if !hasStatus(err, http.StatusServiceUnavailable) || !strings.Contains(err.Error(), "lasts until "+until.UTC().Format(time.RFC3339)) {
						t.Errorf("%s gets %v", request, err)
					}
				}
				if got := member(p.Call("syd", fabric, "GET /document/carts/ana"), "items").String(); got != "1" {
					t.Errorf("the cart has %s items, want 1", got)
				}
				// Both clocks agree on these.
				p.Call("syd", fabric, `PATCH /document/carts/far {"items": 2}`)
				p.Call("syd", fabric, `POST /document/carts {"_key": "old"}`)
				if !isLocal {
					p.Call("fra", fabric, `PATCH /document/carts/ana {"items": 2}`)
				}
			})
		})
	}
}
