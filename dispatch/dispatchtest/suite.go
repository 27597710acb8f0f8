package dispatchtest

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

type suite struct{ gateways []Gateway }

// Run checks the gateways in parallel subtests, one for each place and each fault.
func Run(t *testing.T, gateways ...Gateway) {
	s := &suite{gateways}
	for _, p := range append(places(), setPlaces()...) {
		t.Run(p.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) { s.runPlace(t, p) })
		})
	}
	move := fault{name: "move-at-new-member", layout: layout{locations: "fra lon", eu: home, us: home, outside: region.Forward}, check: moveAtNewMember}
	for machines, faults := range map[string][]fault{single: regionFaults(), paired: {move}, triple: machineFaults(), singleSets: setFaults()} {
		for _, f := range faults {
			t.Run(f.name, func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) { s.runFault(t, s.withGateways(t, machines), f) })
			})
		}
	}
}

// runPlace runs one gateway after the other, because usage is counted by tenant. Another tenant has the same names, and must keep its rows.
func (s *suite) runPlace(t *testing.T, p place) {
	planet := s.withGateways(t, p.planet)
	n, other := newTenant(t, planet, p.name, p.layout), newTenant(t, planet, "neighbour", p.layout)
	var datasets []*dataset
	for _, g := range s.gateways {
		datasets = append(datasets, newDataset(t, n, g))
	}
	keys, neighbour := newRedisDataset(t, n), newDataset(t, other, s.gateways[0]).connectTo(t, home)
	n.awaitReplication(t)
	other.awaitReplication(t)
	must(t, neighbour.checkAll(seedRows()...))
	address := p.arrange(t, n)
	t.Log("gateway redis")
	n.whileMoving(t, p.moving, func() { keys.checkRedis(t, address, p.moving != nil) })
	for _, d := range datasets {
		t.Log("gateway", d.gateway.Name)
		if !p.barred {
			n.whileMoving(t, p.moving, func() { d.runScript(t, address, fullScript(p.layout)) })
			must(t, d.connect(t, admin, address).checkTraffic())
			continue
		}
		member := d.connectTo(t, home)
		must(t, member.checkAll(seedRows()...))
		d.runScript(t, address, barredScript(p.layout.outside))
		must(t, member.checkAll(seededRowsAreUnchanged()...))
	}
	t.Log("the other tenant")
	must(t, neighbour.checkAll(seededRowsAreUnchanged()...))
}

// runScript checks the outcome and the usage of each step, and then the audit log.
func (d *dataset) runScript(t *testing.T, address string, script []step) {
	connections := map[caller]connection{}
	for who := range d.logins {
		connections[who] = d.connect(t, who, address)
	}
	audited, used := auditLog{}, d.usage()
	run := func(s step) value.Value {
		result, err := connections[s.caller].check(s)
		must(t, err)
		before := used
		used = d.usage()
		if err := checkUsage(d.layout, s, before, used); err != nil {
			t.Error(err)
		}
		audited.expect(d, s)
		return result
	}
	for _, s := range script {
		first := run(s)
		if s.key == "" {
			continue
		}
		if repeat := run(s); repeat.String() != first.String() {
			t.Errorf("%s: the repeat got %s, want %s", s, repeat, first)
		}
	}
	must(t, d.checkAuditLog(audited))
}
