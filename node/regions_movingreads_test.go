package node_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// Subjects move in both directions all the time, so no read finds a quiet moment by itself.
func TestReadsFinishDuringASeriesOfMoves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const movers = 12
		p := startRegionPlanet(t)
		f := queryShop{createRegionFabric(p, "series-of-moves", euAndUS("forward")...)}
		f.expectStatus(200, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
		f.expectRows("fra", fmt.Sprintf(`FOR i IN 1..%d INSERT {_key: CONCAT('p', i), region: 'eu', n: i} INTO people`, movers), `[]`)
		f.expectRows("nyc", `INSERT {_key: 'stays', region: 'us', n: 0} INTO people`, `[]`)
		f.expectRows("fra", `INSERT {_key: 'stays', region: 'eu', n: -1} INTO people`, `[]`)
		f.awaitReplication()
		eu := call.Ref{Tenant: testplanet.Tenant, Fabric: f.name, Region: "eu"}
		if _, err := p.Node("nyc").Service().Regions.CallAt(p.Ctx(), "fra", eu, "subject.pause.1", []byte(`{"ms":1}`)); err != nil {
			t.Errorf("a pause of version 1: %v", err)
		}
		p.Delay("nyc", "fra", 40*time.Millisecond)
		p.Delay("nyc", "lon", 35*time.Millisecond)

		var running sync.WaitGroup
		var done atomic.Bool
		var moves atomic.Int64
		defer running.Wait()
		defer done.Store(true)
		subjects, ctx := client.Subjects{Client: f.client("fra")}, t.Context()
		for i := range movers {
			running.Go(func() {
				<-time.After(time.Duration(i) * 23 * time.Millisecond)
				for name, n := fmt.Sprint("eu:p", i+1), 0; !done.Load(); n++ {
					var err error
					if name, err = subjects.Move(ctx, name, []string{"us", "eu"}[n%2]); err != nil {
						t.Error(err)
						return
					}
					moves.Add(1)
				}
			})
		}
		total := fmt.Sprint(movers + 2)
		for _, read := range []func(){
			func() { f.expectRows("fra", `FOR p IN people COLLECT WITH COUNT INTO n RETURN n`, "["+total+"]") },
			func() {
				f.expectRows("fra", `FOR a IN people FOR b IN people FILTER a.n == b.n COLLECT WITH COUNT INTO n RETURN n`, "["+total+"]")
			},
			func() {
				if reply := f.expectStatus(200, "fra", "GET", "/export/people?limit=100", ""); strings.Count(reply.body, `"_key"`) != movers+2 {
					t.Errorf("the listing: %s", reply.body)
				}
			},
			func() {
				f.expectRows("fra", `FOR r IN ['eu', 'us'] RETURN DOCUMENT(people, CONCAT(NOOPT(r), ':stays')).n`, `[-1,0]`)
			},
		} {
			before := moves.Load()
			p.Await("the moves go on", func() bool { return moves.Load() >= before+movers || t.Failed() })
			read()
		}
	})
}

func TestListingFilteredByPointShowsAMovingSubjectOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := newQueryShop(t, p, "moving-points", "forward")
		f.expectStatus(200, "fra", "POST", "/collection", `{"name":"pulse","placement":{"by":"who"},"timeseries":{"time":"at","series":["who"],"values":["v","w"]}}`)
		f.expectStatus(201, "nyc", "POST", "/document/pulse?waitForSync=true", `[{"who":"us:bob","at":1,"v":60,"w":7},{"who":"us:bob","at":2,"v":160,"w":7}]`)
		f.expectStatus(200, "fra", "PUT", "/role/calm", `{"collections":{"pulse":["read"]},"rows":{"pulse":"d.v < 100"}}`)
		f.expectStatus(200, "fra", "PUT", "/role/narrow", `{"collections":{"pulse":["read"]},"fields":{"pulse":{"hide":["w"]}}}`)
		calm, narrow := f.ticket(`{"roles":["calm"]}`), f.ticket(`{"roles":["narrow"]}`)

		// Without lon the import cannot become stable, so both regions keep the subject.
		for _, other := range []string{"fra", "nyc"} {
			p.Cut("lon", other)
		}
		f.expectStatus(202, "nyc", "POST", "/regions/us/moves", `{"subject":"us:bob","to":"eu"}`)
		p.Await("eu imports the subject", func() bool {
			return f.send("fra", "GET", "/collection/pulse/count", "", region.Header, "eu").field("count").String() == "2"
		})
		for _, at := range []string{"fra", "nyc"} {
			for _, path := range []string{"/export/pulse", "/export/pulse?limit=10"} {
				if body := f.expectStatus(200, at, "GET", path, "", calm...).body; strings.Count(body, `"v":`) != 1 || !strings.Contains(body, `"v":60`) {
					t.Errorf("%s at %s with a row rule: %s", path, at, body)
				}
				if body := f.expectStatus(200, at, "GET", path, "", narrow...).body; strings.Count(body, `"v":`) != 2 || strings.Contains(body, `"w":`) {
					t.Errorf("%s at %s with a hidden field: %s", path, at, body)
				}
			}
			if reply := f.expectStatus(200, at, "GET", "/collection/pulse/count", "", narrow...); reply.field("count").String() != "2" {
				t.Errorf("the count at %s with a hidden field: %s", at, reply.body)
			}
			f.expectStatus(403, at, "GET", "/collection/pulse/count", "", calm...)
		}
	})
}
