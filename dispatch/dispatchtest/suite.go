package dispatchtest

import (
	"testing"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

type suite struct {
	gateways []Gateway
	single   *planet // fra, lon and nyc, with one machine each
	paired   *planet // fra and lon, with two machines each
	sets     *planet // fra, with two replica sets of two machines
}

// Run checks the gateways in parallel subtests, named PLACE/GATEWAY or FAULT/GATEWAY.
func Run(t *testing.T, gateways ...Gateway) {
	s := &suite{gateways: gateways}
	s.single, s.paired = s.newPlanet(t, "fra,lon,nyc", 1, 1), s.newPlanet(t, "fra,lon", 1, 2)
	s.sets = s.newPlanet(t, home, 2, 2)
	for _, p := range append(s.places(), s.setPlaces()...) {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			s.runPlace(t, p)
		})
	}
	for _, f := range regionFaults() {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			s.runFault(t, s.single, f)
		})
	}
	move := fault{name: "move-at-new-member", layout: layout{locations: "fra lon", eu: home, us: home, outside: region.Forward}, check: moveAtNewMember}
	t.Run(move.name, func(t *testing.T) {
		t.Parallel()
		s.runFault(t, s.paired, move)
	})
	for _, f := range machineFaults() {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			p := s.newPlanet(t, home, 1, 3) // these faults affect the whole location
			s.runFault(t, p, f)
			if f.redis != nil {
				t.Run("redis", func(t *testing.T) { f.redis(t, newRedisDataset(t, newTenant(t, p, "keys", f.layout))) })
			}
		})
	}
	t.Run("sets-faults", func(t *testing.T) {
		t.Parallel()
		p := s.newPlanet(t, "fra,lon,nyc", 2, 1)
		for _, f := range setFaults() {
			t.Run(f.name, func(t *testing.T) { s.runFault(t, p, f) })
		}
	})
}

// runPlace runs one gateway after the other, because usage is counted by tenant.
func (s *suite) runPlace(t *testing.T, p place) {
	n := newTenant(t, p.planet, p.name, p.layout)
	var datasets []*dataset
	for _, g := range s.gateways {
		datasets = append(datasets, newDataset(t, n, g))
	}
	keys := newRedisDataset(t, n)
	n.awaitReplication(t)
	address := p.arrange(t, n)
	t.Run("redis", func(t *testing.T) {
		n.whileMoving(t, p.moving, func() { keys.checkRedis(t, address, p.moving != nil) })
	})
	for _, d := range datasets {
		t.Run(d.gateway.Name, func(t *testing.T) {
			if !p.barred {
				n.whileMoving(t, p.moving, func() { d.runScript(t, address, fullScript(p.layout)) })
				must(t, d.connect(t, admin, address).checkTraffic())
				return
			}
			member := d.connect(t, admin, p.planet.address(home, ""))
			must(t, member.checkAll(seedRows()...))
			d.runScript(t, address, barredScript(p.layout.outside))
			must(t, member.checkAll(seededRowsAreUnchanged()...))
		})
	}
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
