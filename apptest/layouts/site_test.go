package layouts

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

const (
	apiKey        = testplanet.Key
	setupPatience = 3 * time.Minute
)

// site is the fabric of one layout. All seeds share it, and each removes its rows at the end.
type site struct {
	layout
	planet    *testplanet.Planet
	http      *http.Client
	session   string           // the token at the end of the last program
	undefined map[string]error // by area: why its definitions were refused
	tallies   map[string]*tally
	timings   map[string]timing // by step.kind
	moving    waitlock.Mutex    // held during a move between sets
}

// tally counts the steps of an area by their outcome. A refused step counts again when it is repeated at a member.
type tally struct{ successes, errors, policyRefusals, scopeRefusals int }

func TestMain(m *testing.M) { testnet.Main(m) }

// startSites creates a plain fabric and one for each layout, all in edition 1, with the definitions of the areas.
func startSites(t *testing.T, layouts []layout, areas []area) (plain *site, others []*site) {
	return startSitesWith(t, nil, 1, layouts, areas)
}

// startSitesWith also gives the locations seams, and takes the argument of inEdition. Layouts with the same machines share a planet.
func startSitesWith(t *testing.T, seams node.Seams, edition int, layouts []layout, areas []area) (plain *site, others []*site) {
	planets := map[[2]int]*testplanet.Planet{}
	var sites []*site
	for _, l := range append([]layout{plainLayout()}, layouts...) {
		shape := [2]int{l.sets, l.machines}
		if planets[shape] == nil {
			p := testplanet.New(t)
			p.Fixture.Seams, p.Configure = seams, testplanet.AtItsPlace
			p.Add(l.machineNames()...)
			p.Settle("_system")
			planets[shape] = p
		}
		s := &site{layout: l.inEdition(edition), planet: planets[shape], undefined: map[string]error{}, tallies: map[string]*tally{}, timings: map[string]timing{}, http: &http.Client{
			Transport:     &http.Transport{DialContext: testnet.Dial, DisableCompression: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}}
		t.Cleanup(s.http.CloseIdleConnections)
		sites = append(sites, s)
	}
	failures := make([]error, len(sites))
	var all sync.WaitGroup
	for i, s := range sites {
		all.Go(func() { failures[i] = s.create(areas) })
	}
	all.Wait()
	if err := errors.Join(failures...); err != nil {
		t.Fatal(err)
	}
	return sites[0], sites[1:]
}

func (s *site) create(areas []area) error {
	err := s.administrator().require(fmt.Sprintf(`POST /_fabric/_system/_api/database {"name":%q,"edition":%d,"options":{"dcList":%s}}`, s.name, s.edition, encode(s.locations)))
	if err != nil {
		return err
	}
	if err := s.planet.CatchUp(s.name, s.locations...); err != nil {
		return err
	}
	u := s.administrator()
	for name, members := range s.members {
		err := u.require(fmt.Sprintf(`POST /regions {"name":%q,"locations":%s,"outside":%q,"public":["orders.status","sales.status"]}`,
			name, encode(members), cmp.Or(s.outside, region.Forward)))
		if err != nil {
			return err
		}
	}
	if err := u.require(shopDefinitions()...); err != nil {
		return err
	}
	for _, a := range areas {
		s.tallies[a.name] = new(tally)
		s.undefined[a.name] = u.require(a.definitions...)
	}
	s.session = u.session
	if s.sets > 1 {
		return s.spreadOverSets()
	}
	if s.machines > 1 {
		for i := range s.shards {
			err = errors.Join(err, s.moveShard(i+1, i))
		}
	}
	for name, members := range s.members {
		err = errors.Join(err, s.planet.CatchUp(region.FabricName(s.name, name), members...))
	}
	return errors.Join(err, s.planet.CatchUp(s.name, s.locations...))
}

// administrator returns a user with a session of its own, for work that is not compared.
func (s *site) administrator() *user {
	u := s.newUser(false)
	u.session, u.patience = "", setupPatience
	return u
}

func (s *site) moveShard(shard, machine int) error {
	request := fmt.Sprintf(`POST /_fabric/_system/_api/machines/%s/fabrics {"fabric":%q}`,
		s.planet.Find(hub)[machine].Config.Machine.Name, region.FabricName(s.name, region.ShardName(shard, s.shards)))
	return testplanet.Poll(*patience, func() error { return s.administrator().require(request) }) // an open cursor delays a move
}

// entrance returns the nth address at which a client can connect, and its location. The first is at the hub.
func (s *site) entrance(n int) (url, location string) {
	if s.size() > 1 {
		return s.planet.URL(s.machineNames()[n%s.size()]), hub
	}
	location = s.locations[n%len(s.locations)]
	return s.planet.URL(location), location
}

var placementMarker = regexp.MustCompile(`PLACED\(\w+\)`)

var laterEditionMarker = regexp.MustCompile(`EDITION2\((.*?)\)`)

// place fills in the only parts of a request that depend on the layout: placements, and the options that edition 2 demands.
func (s *site) place(definition string) string {
	options := ""
	if s.edition >= 2 {
		options = "$1"
	}
	definition = laterEditionMarker.ReplaceAllString(definition, options)
	return placementMarker.ReplaceAllStringFunc(definition, func(marker string) string {
		return s.placement(marker[len("PLACED(") : len(marker)-1])
	})
}
