package node_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A member that is listed again before it hears of its removal joins anew in the same fabric, whose writes its departure has stopped.
func TestRelistedMemberWritesAtOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		s := &spreadSession{regionFabric: createRegionFabric(p, "relisted", euAndUS("forward")...)}
		s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"}}`, 200, "")
		s.awaitReplication()
		f := p.Fabric("lon", "relisted.eu")
		before, _ := f.Membership()
		heal := p.Cut("lon", "")
		s.expect(`fra PATCH /regions/eu {"locations":["fra"],"force":true}`, 200, "")
		s.expect(`fra PATCH /regions/eu {"locations":["fra","lon"]}`, 200, "")
		heal()
		p.Await("lon has joined again", func() bool {
			self, _ := f.Membership()
			if self == before { // as during a departure, which cannot be timed to end after the second change
				f.RefuseWrites(membership.DelistedGate, membership.DelistedText)
			}
			return self != 0 && self != before
		})
		s.expect(`lon POST /document/people {"_key":"eu:a"}`, 202, "")
	})
}
