package dispatchtest

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const (
	operatorTenant = testplanet.Tenant
	operatorKey    = testplanet.Key

	patience     = testplanet.Patience
	pollInterval = 20 * time.Millisecond
)

// The machines of the planets.
const (
	single = "fra lon nyc"
	paired = "fra/a1 fra/a2 lon/a1 lon/a2"
	triple = "fra/a1 fra/a2 fra/a3"

	pairedSets = "fra/a1 fra/a2 fra/b1 fra/b2"
	singleSets = "fra/a1 lon/a1 nyc/a1 fra/b1 lon/b1 nyc/b1"
)

// planet serves the gateways, and has seams for faults.
type planet struct {
	*testplanet.Planet
	seams *seams
}

func (s *suite) newPlanet(t *testing.T, machines string) *planet {
	p := &planet{testplanet.New(t), new(seams)}
	p.Fixture.Seams = p.seams
	p.Configure = func(c *node.Config) {
		places, err := node.ParsePlaces(c.Location.Name)
		must(t, err)
		c.Location.Latitude, c.Location.Longitude = places[0].Latitude, places[0].Longitude
		for _, g := range s.gateways {
			if g.Protocol != nil {
				c.Protocols = append(c.Protocols, g.Protocol)
			}
		}
	}
	p.Delay(outsider, home, time.Millisecond) // so that the other location is the nearest
	p.Add(strings.Fields(machines)...)
	p.Settle(api.SystemFabric)
	return p
}

// address returns where a machine serves clients. The empty name stands for the location's first machine.
func (p *planet) address(location, machine string) string {
	return p.Find(path.Join(location, machine))[0].Config.HTTP.Listen
}

// operator returns the login of the installation's operator at a location.
func (p *planet) operator(location, tenant, fabric string) Login {
	return Login{Address: p.address(location, ""), Tenant: tenant, Fabric: fabric, APIKey: operatorKey}
}

// call sends "METHOD PATH BODY" over HTTP, in a session of its own.
func call(login Login, request string) (value.Value, error) {
	return callAs(login, "", request)
}

// callAs is call with an Authorization header in place of the login's key.
func callAs(login Login, authorization, request string) (value.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c := newHTTPClient(login)
	defer c.Close()
	words := append(strings.SplitN(request, " ", 3), "")
	reply, err := c.send(ctx, words[0], words[1], words[2], map[string]string{"Authorization": authorization, "Selvedge-Deadline": patience.String()})
	if err != nil {
		return reply, fmt.Errorf("%s: %w", request, err)
	}
	return reply, nil
}

// machines returns the owner of a location and its followers.
func (p *planet) machines(t *testing.T, location string) (owner string, followers []string) {
	t.Helper()
	eventually(t, func() error {
		reply, err := call(p.operator(location, "", api.SystemFabric), "GET /machines")
		followers = nil
		for _, m := range field(reply, "result").Items() {
			switch name, state := field(m, "name").Str(), field(m, "state").Str(); state {
			case "owner":
				owner = name
			case "follower":
				followers = append(followers, name)
			default:
				return fmt.Errorf("machine %s of %s is %s", name, location, state)
			}
		}
		return err
	})
	return owner, followers
}

// awaitReplication waits until each of the locations has what the others have committed to a fabric.
func (p *planet) awaitReplication(t *testing.T, tenant, fabric string, locations ...string) {
	t.Helper()
	for _, from := range locations {
		for _, to := range locations {
			eventually(t, func() error {
				source, err := p.serving(from, tenant, fabric).Fabric(tenant, fabric)
				if err != nil {
					return err
				}
				target, err := p.serving(to, tenant, fabric).Fabric(tenant, fabric)
				if err != nil {
					return err
				}
				if err := target.WritesRefused(); err != nil {
					return err
				}
				if len(target.Status().Members.Remaining()) < len(locations) || target.FeatureLevel() == 0 {
					return fmt.Errorf("%s does not know all members of %s", to, fabric)
				}
				return target.Await(within(t), source.Seen())
			})
		}
	}
}

func (p *planet) locationNames() (names []string) {
	for _, m := range p.Find("") {
		if name := m.Config.Location.Name; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	t.Cleanup(cancel)
	return ctx
}

// eventually repeats an attempt until it succeeds.
func eventually(t *testing.T, attempt func() error) {
	t.Helper()
	must(t, poll(patience, attempt))
}

// poll repeats an attempt until it succeeds or the time is over, and returns its last error.
func poll(limit time.Duration, attempt func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for {
		if err := attempt(); err == nil || env.Sleep(ctx, env.RealClock(), pollInterval) != nil {
			return err
		}
	}
}
