package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestConcurrentFirstDeploymentsWithoutEntriesKeepTheirTimers(t *testing.T) {
	t.Parallel()
	for _, order := range [][2]string{{fra, lon}, {lon, fra}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, placements()["placed"], feature.Oldest)
				s.concurrently(true, order[0], order[1], func(string) string { return relay("input", "") })
				s.await(fra, "GET /mesh/events", "handled twice")
				s.deploy(fra, relay("input", "next"))
				s.wantHandled("m-fra", "m-lon", "m-fra-later", "m-lon-later")
			})
		})
	}
	t.Run("calls", func(t *testing.T) {
		testnet.Run(t, func(t *testing.T) {
			s := newShop(t, "", feature.Oldest)
			heal := s.Cut("fra", "lon")
			for _, machine := range []string{lon, fra} {
				s.deploy(machine, reminder)
				s.Call(machine, "shop", `POST /functions/f/call {"id": "m-`+machine[:3]+`"}`)
				s.Pass(time.Second)
			}
			heal()
			s.wantHandled("m-fra", "m-lon")
		})
	})
}

func TestChangeOfADroppedFunctionWithoutEntryRevivesNoTimers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		s.Call(fra, "shop", reminder)
		s.Pass(5 * time.Second)
		s.Call(fra, "shop", `POST /functions/f/call {"id": "m-dropped"}`)
		heal := s.Cut("fra", "lon")
		s.deploy(lon, relay("", "changed"))
		s.Pass(time.Second)
		s.Call(fra, "shop", "DELETE /functions/f")
		s.Call(fra, "shop", reminder)
		s.Call(fra, "shop", `POST /functions/f/call {"id": "m-kept"}`)
		heal()
		s.wantHandled("m-kept")
	})
}

func TestRemovalOfAReplacedIssuerWithoutEntryIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		put := func(audience string) {
			s.Call(fra, "shop", `PUT /issuers/login {"issuer": "`+s.Node("fra").URL()+`", "audience": "`+audience+`", "roles": ["read"]}`)
		}
		put("old")
		s.await(lon, "GET /issuers", "old")
		heal := s.Cut("fra", "lon")
		s.Call(fra, "shop", "DELETE /issuers/login")
		put("new")
		s.Pass(time.Second)
		s.Call(lon, "shop", "DELETE /issuers/login")
		heal()
		s.await(fra, "GET /mesh/events", `changed the issuer \"login\"`)
	})
}

func TestDropOfAnUnseenFunctionWithoutEntryIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Oldest)
		heal := s.Cut("fra", "lon")
		s.deploy(fra, reminder)
		s.Pass(time.Second)
		s.deploy(lon, reminder)
		s.Call(lon, "shop", "DELETE /functions/f")
		heal()
		s.await(fra, "GET /mesh/events", `changed the function \"f\"`)
	})
}
