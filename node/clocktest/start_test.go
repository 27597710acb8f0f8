package clocktest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func issueTicket(p *testplanet.Planet, lifetime time.Duration) (header string) {
	reply := p.Call("fra", fabric, fmt.Sprintf(`POST /ticket {"roles": ["guest"], "seconds": %.0f}`, lifetime.Seconds()))
	return "Authorization: bearer " + member(reply, "ticket").Str()
}

func defineMenu(p *testplanet.Planet) {
	for _, request := range []string{`POST /collection {"name": "menu"}`, `POST /document/menu {"_key": "soup"}`, `PUT /role/guest {"collections": {"menu": ["read"]}}`} {
		p.Call("fra", fabric, request)
	}
	p.Settle(fabric)
}

// One peer against one proves nothing, so the location must wait for the second.
func TestStartServesNothingBeforeTheClocksAreCompared(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd", "tok")
		defineMenu(p)
		p.Stop("syd")
		expired := issueTicket(p, short)
		p.Pass(2 * short)
		p.SetClock("syd", behind)
		p.Delay("syd", "tok", 100*time.Millisecond)
		started := make(chan error, 1)
		go func() { started <- p.TryStart("syd") }()
		refusals := 0
		for len(started) == 0 {
			_, err := p.Try("syd", fabric, "GET /document/menu/soup", expired)
			if err == nil {
				t.Error("an expired ticket is accepted during the start")
				break
			}
			if hasStatus(err, http.StatusServiceUnavailable) {
				refusals++
			}
			p.Pass(10 * time.Millisecond)
		}
		p.Must(<-started)
		if _, err := p.Try("syd", fabric, "GET /document/menu/soup", expired); !hasStatus(err, http.StatusUnauthorized) || refusals == 0 {
			t.Errorf("after %d refusals during the start, the expired ticket gets %v", refusals, err)
		}
	})
}

// restartAlone starts syd with a clock while no other location is reachable.
func restartAlone(p *testplanet.Planet, offset time.Duration) (heal func()) {
	fra, tok := p.Cut("syd", "fra"), p.Cut("syd", "tok")
	p.Stop("syd")
	p.SetClock("syd", offset)
	p.Start("syd")
	return func() { fra(); tok() }
}

func TestEveryMachineOfASetGoesByTheProvenTimeAndWarns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "tok", "syd/a1", "syd/a2", "syd/a3")
		defineMenu(p)
		expired, valid := issueTicket(p, short), issueTicket(p, long)
		p.Pass(short + storeTime)
		heal := restartAlone(p, behind)
		expect := func(warning bool) {
			for _, m := range p.Find("syd") {
				p.Eventually(func() error {
					_, header, err := p.Exchange(m.Name, fabric, "GET /document/menu/soup", valid)
					if got := header.Get("Selvedge-Warning"); err == nil && strings.Contains(got, unconfirmed) != warning {
						err = fmt.Errorf("%s has the warning %q", m.Name, got)
					}
					return err
				})
				if _, err := p.Try(m.Name, fabric, "GET /document/menu/soup", expired); !hasStatus(err, http.StatusUnauthorized) {
					t.Errorf("a ticket that had expired before the stop gets %v at %s", err, m.Name)
				}
			}
		}
		expect(true)
		heal()
		expect(false)
	})
}

func countMessages(p *testplanet.Planet, at, stream string) int {
	return len(member(p.Call(at, fabric, "GET /streams/"+stream+"/messages?after=earliest&limit=100"), "result").Items())
}

// Local data has no other copy. A second start must not take the first one's wrong time for proven.
func TestStartsAheadAndCutOffDeleteNothingEarly(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd", "tok")
		const once, keyed = `POST /document/orders {}`, "Idempotency-Key: first-order"
		for _, request := range []string{
			"POST /streams/news?retention=1h", `POST /streams/news/messages [{"value": 1}]`,
			"POST /streams/diary?retention=1h&global=false", `POST /streams/diary/messages [{"value": 1}]`,
			`POST /collection {"name": "carts", "isLocal": true}`, `POST /index?collection=carts {"type": "ttl", "fields": ["until"], "expireAfter": 0}`,
			fmt.Sprintf(`POST /document/carts {"until": %d}`, time.Now().Add(long).Unix()),
			`POST /collection {"name": "climate", "isLocal": true, "timeseries": {"series": ["room"], "time": "at", "values": ["celsius"], "retention": "1h"}}`,
			fmt.Sprintf(`POST /document/climate {"room": "hall", "at": %d, "celsius": 20}`, time.Now().UnixMilli()),
			`POST /collection {"name": "orders"}`,
		} {
			p.Call("syd", fabric, request)
		}
		p.Call("syd", fabric, once, keyed)
		p.Settle(fabric)
		p.Pass(storeTime)
		for range 2 {
			heal := restartAlone(p, 72*time.Hour)
			p.Call("syd", fabric, once, keyed)
			p.Pass(3 * storeTime)
			heal()
		}
		p.Eventually(func() error { return checkServed(p.Call("syd", fabric, "GET /mesh/events"), "72h0m0s ahead") })
		p.Pass(storeTime)
		counts := fmt.Sprint(countMessages(p, "syd", "news"), countMessages(p, "syd", "diary"), " ",
			p.Query("syd", fabric, "FOR n IN [LENGTH(FOR d IN carts RETURN 1), LENGTH(FOR d IN climate RETURN 1), LENGTH(FOR d IN orders RETURN 1)] RETURN n"))
		if want := "1 1 [1,1,1]"; counts != want {
			t.Errorf("news, diary, carts, climate and orders have %s, want %s", counts, want)
		}
	})
}

// The location can prove no time near that of its new messages, and must delete them all the same.
func TestRetentionGoesOnWhileCutOff(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd")
		p.Call("syd", fabric, "POST /streams/news?retention=20s")
		p.Pass(storeTime)
		restartAlone(p, ahead)
		p.Call("syd", fabric, `POST /streams/news/messages [{"value": 1}]`)
		if p.Pass(15 * time.Second); countMessages(p, "syd", "news") != 1 {
			t.Error("the message is gone before its retention has ended")
		}
		p.Await("the deletion of the message", func() bool { return countMessages(p, "syd", "news") == 0 })
	})
}

func TestOnlyLocationGoesByItsClock(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "syd")
		p.Call("syd", fabric, "POST /streams/news?retention=1h")
		p.Call("syd", fabric, `POST /streams/news/messages [{"value": 1}]`)
		restartAlone(p, ahead) // the same as three hours of downtime
		if _, header, err := p.Exchange("syd", fabric, "GET /collection"); err != nil || header.Get("Selvedge-Warning") != "" {
			t.Error(errors.Join(err, errors.New(header.Get("Selvedge-Warning"))))
		}
		p.Await("the deletion of the message", func() bool { return countMessages(p, "syd", "news") == 0 })
	})
}
