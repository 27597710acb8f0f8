package failovertest_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// runOn moves a scope to a machine.
func (s *answerShop) runOn(scope, machine string) {
	s.Helper()
	location, own, _ := strings.Cut(machine, "/")
	s.Eventually(func() error { return s.Fixture.RunOn(s.Ctx(), location, testplanet.Tenant, scope, own) })
}

// A suspended machine wakes up with a lease that seems to hold, and without its majority. So does one that has just been cut off.
func testDeputyWithoutItsMajority(t *testing.T, delegated bool, machines ...string) {
	s := answerShopAt(t, append([]string{"fra", "iad"}, machines...)...)
	s.call(`POST /collection {"name": "seats", "strong": {"home": "collection"}}`)
	s.call(`POST /document/seats {"_key": "a"}`)
	s.switchOn("shop")
	owner := s.Owner("lon")
	others := s.Peers(owner)
	if delegated {
		s.runOn("shop", others[0])
		others = others[1:]
	}
	s.Cut("fra", "iad")
	s.call(`PATCH /document/seats/a {"n": 1}`) // its copy at lon renews the lease
	s.call(`GET /document/seats/a`)
	for _, other := range others {
		s.Network.Drop(owner, other)
	}
	s.want(s.ask(`GET /document/seats/a`, "Selvedge-Deadline: 150ms"), 503, "deputy-unreachable")
	s.Network.HealAll()
	s.Cut("fra", "iad")
	s.Eventually(func() error {
		_, err := s.Try("fra", "shop", `GET /document/seats/a`)
		return err
	})
}

func TestOwnerDoesNotConfirmByItsLease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { testDeputyWithoutItsMajority(t, false, "lon/a1", "lon/a2", "lon/a3") })
}

func TestDelegateDoesNotConfirmByTheOwnersLease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { testDeputyWithoutItsMajority(t, true, "lon/a1", "lon/a2", "lon/a3", "lon/a4") })
}

// The requests go to one follower, which tries some on its own copy, while another runs the fabric.
func TestPromisedOperationsAtAFollowerWaitForADeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerShopAt(t, "fra/a1", "fra/a2", "fra/a3", "lon", "iad")
		s.fill()
		s.switchOn("shop")
		followers := s.Peers(s.Owner("fra"))
		s.runOn("shop", followers[0])
		s.entry = followers[1]
		s.askWithAndWithoutDeputies()
	})
}
