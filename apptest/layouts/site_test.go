package layouts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	planet    *node.Dev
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

// startPlanet uses node.StartDev, because tests cut its links through the API.
func startPlanet(t *testing.T, l layout) *node.Dev {
	locations := "fra,syd,tok"
	if l.size() > 1 {
		locations = hub
	}
	places, err := node.ParsePlaces(locations)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), setupPatience)
	defer cancel()
	planet, err := node.StartDev(ctx, node.DevConfig{
		Places: places, Machines: max(l.machines, 1), Sets: l.sets, Port: testnet.Ports(t, len(places)*l.size()), Data: t.TempDir(), APIKey: apiKey,
		Limits: node.DefaultConfig().Limits, Fixture: testplanet.Fixture(t),
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), setupPatience)
		defer cancel()
		if err := planet.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return planet
}

// startSites creates a plain fabric and one for each layout, with the definitions of the areas.
func startSites(t *testing.T, layouts []layout, areas []area) (plain *site, others []*site) {
	planets := map[[2]int]*node.Dev{}
	var sites []*site
	for _, l := range append([]layout{plainLayout()}, layouts...) {
		shape := [2]int{l.sets, l.machines}
		if planets[shape] == nil {
			planets[shape] = startPlanet(t, l)
		}
		s := &site{layout: l, planet: planets[shape], undefined: map[string]error{}, tallies: map[string]*tally{}, timings: map[string]timing{}, http: &http.Client{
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
	err := s.administrator().require(fmt.Sprintf(`POST /_fabric/_system/_api/database {"name":%q,"options":{"dcList":%s}}`, s.name, encode(s.locations)))
	if err != nil {
		return err
	}
	if err := s.awaitReplication(s.name, s.locations); err != nil {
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
		err = errors.Join(err, s.awaitReplication(region.FabricName(s.name, name), members))
	}
	return errors.Join(err, s.awaitReplication(s.name, s.locations))
}

// administrator returns a user with a session of its own, for work that is not compared.
func (s *site) administrator() *user {
	u := s.newUser(false)
	u.session, u.patience = "", setupPatience
	return u
}

// awaitReplication waits until the locations know each other as members of a fabric, and have all of its writes.
func (s *site) awaitReplication(fabric string, locations []string) error {
	if s.sets > 1 { // its planet has one location
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), setupPatience)
	defer cancel()
	return poll(setupPatience, func() error {
		source, err := s.planet.Node(locations[0]).Fabric("demo", fabric)
		for _, location := range locations[1:] {
			target, missing := s.planet.Node(location).Fabric("demo", fabric)
			if err != nil || missing != nil {
				return errors.Join(err, missing)
			}
			if len(target.Status().Members.Remaining()) < len(locations) || target.FeatureLevel() == 0 {
				return fmt.Errorf("%s does not know all members of %s", location, fabric)
			}
			err = errors.Join(target.WritesRefused(), target.Await(ctx, source.Seen()))
		}
		return err
	})
}

func (s *site) moveShard(shard, machine int) error {
	request := fmt.Sprintf(`POST /_fabric/_system/_api/machines/%s/fabrics {"fabric":%q}`,
		s.planet.Machines()[machine].Name, region.FabricName(s.name, region.ShardName(shard, s.shards)))
	return poll(*patience, func() error { return s.administrator().require(request) }) // an open cursor delays a move
}

// entrance returns the nth address at which a client can connect, and its location. The first is at the hub.
func (s *site) entrance(n int) (url, location string) {
	if s.size() > 1 {
		m := s.planet.Machines()[n%s.size()]
		return m.URL, m.Location
	}
	location = s.locations[n%len(s.locations)]
	return s.planet.Node(location).URL(), location
}

var placementMarker = regexp.MustCompile(`PLACED\(\w+\)`)

// place fills in the only part of a definition that depends on the layout.
func (s *site) place(definition string) string {
	return placementMarker.ReplaceAllStringFunc(definition, func(marker string) string {
		return s.placement(marker[len("PLACED(") : len(marker)-1])
	})
}

// poll repeats an attempt until it succeeds or the time is over, and returns its last error.
func poll(limit time.Duration, attempt func() error) error {
	end := time.Now().Add(limit)
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		if err := attempt(); err == nil || time.Now().After(end) {
			return err
		}
		time.Sleep(pause)
	}
}
