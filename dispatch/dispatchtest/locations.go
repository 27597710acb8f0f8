package dispatchtest

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const (
	operatorKey = testplanet.Key
	patience    = testplanet.Patience
)

// The machines of the planets.
const (
	single = "fra lon nyc"
	paired = "fra/a1 fra/a2 lon/a1 lon/a2"
	triple = "fra/a1 fra/a2 fra/a3"

	pairedSets = "fra/a1 fra/a2 fra/b1 fra/b2"
	singleSets = "fra/a1 lon/a1 nyc/a1 fra/b1 lon/b1 nyc/b1"
)

// withGateways starts machines that serve the gateways, and have seams for faults.
func (s *suite) withGateways(t *testing.T, machines string) *testplanet.Planet {
	p := testplanet.New(t)
	p.Fixture.Seams = new(seams)
	p.Configure = func(c *node.Config) {
		testplanet.AtItsPlace(c)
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

// addressOf returns where a machine serves clients. The empty name stands for the location's first machine.
func addressOf(p *testplanet.Planet, location, machine string) string {
	return p.Find(path.Join(location, machine))[0].Config.HTTP.Listen
}

// operatorAt returns the login of the installation's operator at a location.
func operatorAt(p *testplanet.Planet, location, tenant, fabric string) Login {
	return Login{Address: addressOf(p, location, ""), Tenant: tenant, Fabric: fabric, APIKey: operatorKey}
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

// ownerAndFollowers returns the owner of a location and its followers.
func ownerAndFollowers(p *testplanet.Planet, location string) (owner string, followers []string) {
	p.Helper()
	p.Eventually(func() error {
		reply, err := call(operatorAt(p, location, "", api.SystemFabric), "GET /machines")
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

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
