package failovertest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

func TestMain(m *testing.M) { testnet.Main(m) }

const returnAfter = 30 * time.Second

// returnPlanet has the fabric shop with failover. Its anchor is iad.
type returnPlanet struct {
	*testplanet.Planet
	locations []string
}

// returnStart starts machines whose first is iad. ams and lon are one area.
func returnStart(t *testing.T, configure func(*node.Config), machines ...string) returnPlanet {
	places := map[string][2]float64{"iad": {38.9, -77.5}, "ams": {52.4, 4.9}, "lon": {51.5, -0.1}, "syd": {-33.9, 151.2}, "tok": {35.7, 139.7}}
	p := returnPlanet{Planet: testplanet.New(t)}
	p.Configure = func(c *node.Config) {
		c.Location.Latitude, c.Location.Longitude = places[c.Location.Name][0], places[c.Location.Name][1]
		if !slices.Contains(p.locations, c.Location.Name) {
			p.locations = append(p.locations, c.Location.Name)
		}
		if configure != nil {
			configure(c)
		}
	}
	p.Add(machines...)
	p.AwaitContact()
	p.Call("iad", "_system", `POST /database {"name": "shop"}`)
	p.awaitMembers("shop", len(p.locations))
	p.Settle("shop", "_system")
	p.Failover(returnAfter, "shop")
	return p
}

func (p returnPlanet) members(at, scope string) member.Table {
	_, members := p.Fabric(at, scope).Membership()
	return members
}

// awaitMembers waits until a scope has so many members at its anchor, and none is leaving.
func (p returnPlanet) awaitMembers(scope string, n int) {
	p.Helper()
	p.Await(fmt.Sprintf("%s has %d members", scope, n), func() bool {
		members := p.members("iad", scope)
		return len(members.Counted()) == n && len(members.Remaining()) == n
	})
}

// isolate cuts some locations off from the others. Clients still reach them.
func (p returnPlanet) isolate(lost ...string) (heal func()) {
	var heals []func()
	for _, a := range lost {
		for _, b := range p.locations {
			if !slices.Contains(lost, b) {
				heals = append(heals, p.Cut(a, b))
			}
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}

// evict cuts a location off, lets it work, and waits for the end of its eviction from shop.
func (p returnPlanet) evict(lost string, requests ...string) (heal func()) {
	p.Helper()
	heal = p.isolate(lost)
	p.do(lost, requests...)
	p.Pass(returnAfter)
	p.awaitMembers("shop", len(p.locations)-1)
	return heal
}

func (p returnPlanet) do(at string, requests ...string) {
	p.Helper()
	for _, request := range requests {
		p.Call(at, "shop", request)
	}
}

// await repeats a request until it succeeds with all texts in its reply.
func (p returnPlanet) await(at, request string, texts ...string) (reply value.Value) {
	p.Helper()
	p.Eventually(func() (err error) {
		reply, err = p.Try(at, "shop", request, "Selvedge-Deadline: 5s")
		for _, text := range texts {
			if got := returnJSON(reply); err == nil && !strings.Contains(got, text) {
				err = fmt.Errorf("%s at %s: want %s in %s", request, at, text, got)
			}
		}
		if err != nil {
			p.Pass(200 * time.Millisecond)
		}
		return err
	})
	return reply
}

func (p returnPlanet) awaitRows(at, query, want string) {
	p.Helper()
	p.await(at, fmt.Sprintf(`POST /cursor {"query": %q}`, query), `"result":`+want)
}

// awaitReturn waits until all locations are members of shop, and have the same data.
func (p returnPlanet) awaitReturn() {
	p.Helper()
	p.awaitMembers("shop", len(p.locations))
	p.Settle("shop")
	p.Eventually(func() error {
		first, err := p.Client("iad", "shop").Digest(p.Ctx(), "")
		for _, at := range p.locations[1:] {
			if err != nil {
				break
			}
			other := first
			if other, err = p.Client(at, "shop").Digest(p.Ctx(), string(first.At)); err == nil && other.Digest != first.Digest {
				err = fmt.Errorf("the digest is %+v at iad, and %+v at %s", first, other, at)
			}
		}
		return err
	})
}

func (p returnPlanet) wantHealth(at, text string, want bool) {
	p.Helper()
	p.Eventually(func() error {
		if reasons := p.Node(at).Health().Reasons; strings.Contains(strings.Join(reasons, "; "), text) != want {
			return fmt.Errorf("want %q in the health of %s: %t, got %q", text, at, want, reasons)
		}
		return nil
	})
}

func returnJSON(v value.Value) string { return string(value.AppendJSON(nil, v)) }

func returnField(v value.Value, name string) value.Value {
	v, _ = v.Get(name)
	return v
}
