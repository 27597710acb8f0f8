package dispatchtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// fault is a case in which something fails or changes during a request.
type fault struct {
	name   string
	layout layout
	// check returns what the gateway has got wrong. It fails the test only if it cannot bring the fault about.
	check  func(*testing.T, *dataset) error
	mutant mutant
	redis  func(*testing.T, *dataset) // the same fault in the commands of Redis; may be nil
}

// mutant is a mistake that a check must catch. The check plants it at a seam if dataset.mutated is set.
type mutant struct {
	name    string
	symptom string // a part of the check's error
}

// regionFaults have their clients at the outsider.
func regionFaults() []fault {
	regions := func(eu, us string) layout {
		return layout{locations: "fra lon nyc", eu: eu, us: us, outside: region.Forward}
	}
	return []fault{
		{name: "repeat-after-region-move", layout: regions("fra", "fra"), check: repeatAfterRegionMove},
		{name: "stale-routes", layout: regions("fra", "fra"), check: staleRoutes},
		{name: "writes-during-handover", layout: regions("fra lon", "fra"), check: writesDuringHandover},
		{name: "silent-region", layout: regions("fra", "lon"), check: silentRegion},
		{name: "producer-order", layout: regions("fra lon", "fra"), check: producerOrder},
		{name: "transaction-order", layout: regions("fra lon", "fra"), check: transactionOrder},
		{"lost-reply-of-member", regions("fra lon", "fra"), lostReplyOfMember, mutant{"resend-in-doubt", "got 1, want region-unreachable in doubt"}, nil},
		{"policy-change", regions("fra", "fra"), policyChange, mutant{"no-policy-check-at-receiver", `"n":1}, want outside-region`}, nil},
		{"lagging-member", regions("fra lon", "fra"), laggingMember, mutant{"part-without-session-token", "has not waited"}, nil},
	}
}

// machineFaults run in a location of three machines.
func machineFaults() []fault {
	global := layout{locations: home}
	return []fault{
		{name: "inserts-during-moves", layout: layout{locations: home, eu: home, us: home, outside: region.Forward}, check: insertsDuringMoves},
		{"lost-reply-of-machine", global, lostReplyOfMachine, mutant{"resend-in-doubt", "got duplicate-key"}, redisLostReply},
		{"takeover", global, takeover, mutant{"no-fence", `"n":1}, want`}, redisTakeover},
		{name: "no-majority", layout: global, check: noMajority},
	}
}

// runFault checks each gateway, then the mutant with the first one, and then Redis.
func (s *suite) runFault(t *testing.T, p *testplanet.Planet, f fault) {
	n := newTenant(t, p, f.name, f.layout)
	check := func(g Gateway, mutated bool) error {
		t.Log("gateway", g.Name)
		d := newDataset(t, n, g)
		d.mutated = mutated
		n.awaitReplication(t)
		return f.check(t, d)
	}
	for _, g := range s.gateways {
		must(t, check(g, false))
	}
	if f.mutant.name != "" {
		g := s.gateways[0]
		g.Name = "mutant"
		if err := check(g, true); !strings.Contains(fmt.Sprint(err), f.mutant.symptom) {
			t.Errorf("mutant %s: the check found %v, want %s", f.mutant.name, err, f.mutant.symptom)
		}
	}
	if f.redis != nil {
		t.Log("gateway redis")
		f.redis(t, newRedisDataset(t, newTenant(t, p, "keys", f.layout)))
	}
}
