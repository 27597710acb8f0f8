package node_test

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// fra is no member of the region, and reaches only lon. The slow link keeps syd from migrating its row for a while after lon has it.
func TestReadersOfAnotherRegionAreToldOfItsBacklog(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"edition":2,"regions":{"both":{"locations":["syd","lon"],"outside":"forward"}},
			"collections":{"placed":{"placement":{"by":"region"}}},"queries":{"version":{"query":"RETURN VERSION"}},
			"functions":{"all":{"code":"export default (_, db) => db.query('FOR d IN placed RETURN d')"}}`, "fra", "lon", "syd")
		s.Cut("fra", "syd")
		heal := s.Cut("lon", "syd")
		s.Call("syd", "shop", `POST /document/placed {"region":"both","price":1}`)
		s.migrate("placed", byRow, "{cents: d.price * 100}")
		s.deploy("syd")
		heal()
		s.Delay("lon", "syd", 250*time.Millisecond)
		const export = "GET /export/placed?limit=0"
		oldForms := s.readUntilMigrated("fra POST /functions/all/call {}", "fra "+export, "lon "+export, "fra GET /export/placed",
			`fra POST /export {"query":"FOR d IN placed RETURN d"}`)
		if slices.Contains(oldForms, 0) {
			t.Errorf("a reader has not met the old form: %v", oldForms)
		}
	})
}

// readUntilMigrated repeats requests, each after the name of its location, and counts their replies with an old form. Those must have a warning.
func (s *lateShop) readUntilMigrated(requests ...string) (oldForms []int) {
	oldForms = make([]int, len(requests))
	var readers sync.WaitGroup
	for i := range requests {
		location, request, _ := strings.Cut(requests[i], " ")
		readers.Go(func() {
			for range 2000 {
				reply, header, _ := s.Exchange(location, "shop", request) // it fails until the link is up
				if strings.Contains(reply.String(), `"cents":100`) {
					return
				}
				if strings.Contains(reply.String(), `"price"`) {
					if oldForms[i]++; !slices.Contains(header.Values("Selvedge-Warning"), api.LateRowsWarning) {
						s.Errorf("%s: no warning with %s", requests[i], reply)
						return
					}
				}
				s.Pass(50 * time.Millisecond)
			}
			s.Errorf("%s: the row is not migrated", requests[i])
		})
	}
	readers.Wait()
	return oldForms
}

const awayRegions = `"edition":2,"regions":{"au":{"locations":["syd"],"outside":"forward"},"both":{"locations":["syd","lon"],"outside":"forward"}},
	"collections":{"placed":{"placement":{"by":"region"}}},"queries":{"version":{"query":"RETURN VERSION"}}`

// Over the slow link, the requests of fra reach syd before the switch does.
func TestMemberServesItsRegionOnlyAfterItsSwitch(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, awayRegions, "fra", "lon", "syd")
		s.Call("syd", "shop", `POST /document/placed {"_key":"a","region":"au","price":1}`)
		s.isolate("syd")
		s.migrate("placed", byRow, "{cents: d.price * 100}")
		s.deploy("syd")
		s.Network.HealAll()
		s.Delay("fra", "syd", 250*time.Millisecond)
		s.Delay("lon", "syd", 250*time.Millisecond)
		s.readUntilMigrated("fra GET /document/placed/au:a", "fra GET /export/placed", `fra POST /cursor {"query":"FOR d IN placed RETURN d"}`,
			`fra POST /cursor {"query":"RETURN DOCUMENT('placed/au:a')"}`)
	})
}

// syd gets the switch from fra, which does not store the region. The clock of fra is behind the stamps that it has seen.
func TestMemberWithoutTheBatchesOfItsRegionWarns(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, awayRegions, "fra", "lon", "syd")
		s.SetClock("fra", -1800*time.Millisecond)
		s.Call("syd", "shop", `POST /document/placed {"_key":"a","region":"both","price":1}`)
		s.Pass(time.Second)
		healFra, healLon := s.Cut("fra", "syd"), s.Cut("lon", "syd")
		s.migrate("placed", byRow, "{cents: d.price * 100}")
		s.deploy("syd")
		healFra()
		s.Await("the switch at syd", func() bool { return s.Fabric("syd", "shop").MigratedAt() > 0 })
		warnings, err := s.Client("syd", "shop").ExportWithWarnings(s.Ctx(), "placed", 0, func(json.RawMessage) error { return nil })
		if s.Must(err); !slices.Contains(warnings, api.LateRowsWarning) {
			t.Errorf("the export has the warnings %v", warnings)
		}
		time.AfterFunc(300*time.Millisecond, healLon)
		if s.readUntilMigrated("syd GET /document/placed/both:a")[0] == 0 {
			t.Error("no read has met the old form")
		}
		s.Pass(5 * time.Second)
		if _, header, err := s.Exchange("syd", "shop", `POST /export {"query":"FOR d IN placed RETURN d"}`); err != nil || header.Get("Selvedge-Warning") != "" {
			t.Errorf("the warning stays: %v, %v", header, err)
		}
	})
}

func TestLaterMigrationEndsTheWarningOfLostBatches(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, awayRegions, "fra", "lon", "syd")
		s.Call("syd", "shop", `POST /document/placed {"_key":"a","region":"both","price":1}`)
		s.Pass(time.Second)
		healFra := s.Cut("fra", "syd")
		s.Cut("lon", "syd")
		s.migrate("placed", byRow, "{cents: d.price * 100}")
		s.deploy("syd")
		healFra()
		s.Await("the switch at syd", func() bool { return s.Fabric("syd", "shop").MigratedAt() > 0 })
		s.Stop("lon")
		s.Pass(5 * time.Second)
		s.Call("syd", "shop", `PATCH /regions/both {"locations":["syd"],"force":true}`)
		s.Eventually(func() error { return s.Node("fra").Evict(s.Ctx(), "demo", "shop", "lon") })
		reads := func(isMigrated bool) bool {
			reply, header, err := s.Exchange("syd", "shop", "GET /document/placed/both:a")
			return err == nil && strings.Contains(reply.String(), "cents") == isMigrated && (header.Get("Selvedge-Warning") == "") == isMigrated
		}
		s.Await("the old form with a warning", func() bool { return reads(false) })
		s.objects = strings.Replace(s.objects, `["syd","lon"]`, `["syd"]`, 1)
		s.migrate("placed", byRow, "{cents: d.price * 100}")
		s.deploy()
		s.Await("the new form without a warning", func() bool { return reads(true) })
	})
}
