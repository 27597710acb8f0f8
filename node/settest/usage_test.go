package settest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// The first set counts a report, stores its usage and restarts. The answer was lost, so the report comes again.
func TestUsageReportCountsOnceAcrossARestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, nil, "fra/a1", "fra/b1")
		further, _ := p.Fixture.Owner("fra.b").Service().Accounting()
		var w metering.Work
		p.Stop("fra/a1") // so that the report waits for an answer
		p.Must(further.Begin(p.Context(), &w, "metered", metering.Reads))
		further.End(&w)
		report := further.Report()
		p.Stop("fra/b1")

		for start, want := range []uint64{1, 0} {
			p.Start("fra/a1")
			owner := p.Fixture.Owner("fra")
			first, _ := owner.Service().Accounting()
			set := first.AddFollower()
			set.Exchange(report)
			set.Close()
			var counted uint64
			first.Each(func(t *metering.Tenant) {
				if t.Name == "metered" {
					counted = t.Used().Requests[metering.Reads]
				}
			})
			if counted != want {
				t.Fatalf("start %d has counted %d requests, want %d", start, counted, want)
			}
			if start == 0 {
				p.Eventually(func() error {
					history, err := owner.History("metered", "hour")
					if err == nil && !slices.Contains(history.Columns[slices.Index(history.Names, "reads")], 1) {
						return errors.New("the usage is not stored")
					}
					return err
				})
			}
			p.Stop("fra/a1")
		}
	})
}

// Set b runs one fabric on its follower, so that an upload there passes through both owners.
func TestSetsShareStoredBytesAndWrongPasswords(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1", "fra/b2")
		p.Call("fra/a1", "_system", `PUT /plan/small {"limits": {"stored-bytes": 1000000}}`)
		p.Call("fra/a1", "_system", `POST /tenant {"name": "acme", "email": "root@acme.example", "passwd": "hay stack", "plan": "small"}`)
		first := p.Fixture.Owner("fra")
		for _, set := range []string{"a", "b"} {
			p.Call("fra/a1", "acme/_system", `POST /database {"name": "in-`+set+`"}`)
			p.Eventually(func() error { return first.MoveToSet(p.Ctx(), "acme", "in-"+set, set, true) })
			p.Call("fra/a1", "acme/in-"+set, `POST /collection {"name": "c"}`)
			p.Call("fra/a1", "acme/in-"+set, `POST /document/c {"_key": "k"}`)
		}
		const put = `"code": "export default (_, db, { files }) => { try { files.put('c', 'k', 'put', 'x'.repeat(60000)) } catch (e) { return e.code } }"`
		p.Call("fra/a1", "acme/in-b", `PUT /functions/writer {`+put+`}`)
		p.Call("fra/a1", "acme/in-b", `PUT /functions/reader {"roles": ["read"], `+put+`}`)
		p.Eventually(func() error {
			_, err := p.Try("fra/a1", "_system", `POST /machines/b2/fabrics {"tenant": "acme", "fabric": "in-b"}`)
			return err
		})
		files := 0
		upload := func(machine string, kilobytes int) error {
			files++
			_, err := p.Try(machine, "acme/in-"+machine[4:5], fmt.Sprintf("PUT /files/c/k/f%d %s", files, strings.Repeat("x", kilobytes*1000)), "Content-Type: text/plain")
			return err
		}
		p.Must(upload("fra/b2", 600)) // more than its share
		p.WantError(upload("fra/a1", 600), " 429 ", "stored-bytes")

		var heal func()
		p.Eventually(func() error { // a slow measurement delays the next, and the cut can fall into a division of the room
			first.Service().MeasureTenants()
			gatewayPlanet{p}.exchangeAccounts()
			heal = p.Cut("fra/a", "fra/b")
			meter, _ := p.Fixture.Owner("fra.b").Service().Accounting()
			if stored := meter.LimitUsageOf("acme").StoredBytes; stored/10_000 != 60 || !meter.TakeShare("acme", metering.Demand{Ahead: 190_000}) {
				heal()
				return fmt.Errorf("set b lacks its share after %d bytes", stored)
			}
			return nil
		})
		if got := p.Call("fra/b2", "acme/in-b", "POST /functions/reader/call {}").Str(); got != "forbidden" { // and takes none of the share
			t.Errorf("a function that may not write gets %q", got)
		}
		for _, machine := range []string{"fra/a1", "fra/b2"} {
			p.Must(upload(machine, 150))
		}
		p.WantError(upload("fra/a1", 60), " 503 ", "share of stored-bytes", "set b does not answer")
		p.WantError(upload("fra/b2", 60), " 503 ", "share of stored-bytes", "set a does not answer")
		_, err := p.Try("fra/b2", "acme/in-b", "POST /functions/writer/call {}")
		p.WantError(err, " 503 ", "share of stored-bytes")
		_, err = p.Try("fra/b2", "acme/in-b", "GET /files/c/k/put")
		p.WantError(err, " 404 ")
		for _, machine := range []string{"fra/a1", "fra/b1"} {
			var err error
			for range 9 { // too few for a set alone, but enough for a stalled host to meet a delay
				if _, err = p.Try(machine, "acme/in-"+machine[4:5], "GET /collection", "Authorization: Basic ZXZlOndyb25n"); err == nil || !strings.Contains(err.Error(), " 401 ") {
					break
				}
			}
			p.WantError(err, "password-limit", "another replica set")
		}
		heal()
		p.Eventually(func() error { return upload("fra/b2", 60) })
		p.WantError(upload("fra/a1", 60), " 429 ", "stored-bytes")
	})
}
