package settest

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
)

// meshPlanet has the fabric shop at fra and syd, which have two sets each, and at tok, which is a plain location.
type meshPlanet struct {
	*testplanet.Planet
	rows int // in the collection c
}

// meshLog fails the test if replication doubts an identity.
type meshLog struct{ *testing.T }

func (l meshLog) Write(line []byte) (int, error) {
	if text := string(line); strings.Contains(text, "must not go on") || strings.Contains(text, "both alive") {
		l.Fail()
	}
	return l.Output().Write(line)
}

// meshAwait waits until the reply of each machine contains a text.
func meshAwait(p *testplanet.Planet, request, want string, machines ...string) {
	p.Helper()
	for _, machine := range machines {
		p.Eventually(func() error {
			reply, err := p.Try(machine, "shop", request)
			if err == nil && !strings.Contains(reply.String(), want) {
				err = fmt.Errorf("%s at %s: %s, want %s", request, machine, reply, want)
			}
			return err
		})
	}
}

func meshAwaitRows(p *testplanet.Planet, query, want string, machines ...string) {
	p.Helper()
	meshAwait(p, fmt.Sprintf(`POST /cursor {"query": %q}`, query), `"result":`+want, machines...)
}

func (p *meshPlanet) insert(machines ...string) {
	p.Helper()
	for _, machine := range machines {
		p.Call(machine, "shop", `POST /document/c {}`)
		p.rows++
	}
}

// converge writes at all locations, and waits until each has all rows.
func (p *meshPlanet) converge() {
	p.Helper()
	p.insert("fra/b1", "syd/b1", "tok")
	meshAwaitRows(p.Planet, "RETURN LENGTH(c)", fmt.Sprintf("[%d]", p.rows), "fra/b1", "syd/b1", "tok")
}

func (p *meshPlanet) place(sets ...string) {
	p.Helper()
	for _, set := range sets {
		p.Move("shop", set)
	}
}

func TestScopesReplicateBetweenSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := &meshPlanet{Planet: testplanet.New(t)}
		p.Configure = func(c *node.Config) {
			c.Logger = slog.New(slog.NewTextHandler(meshLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}
		p.Add("fra/a1", "fra/b1", "syd/a1", "syd/b1", "tok")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd,tok"}}`)
		p.Call("fra/a1", "shop", `POST /collection {"name": "c"}`)
		meshAwaitRows(p.Planet, "RETURN LENGTH(c)", "[0]", "syd/a1", "tok")
		for _, step := range []func(){p.linksAndLists, p.relayedCalls, p.promises, p.outsider, p.outsiderJoins, p.movesUnderWrites, p.unnoticedMoves, p.rooms, p.firstSetsDown, p.delegate} {
			step()
		}
	})
}

func (p *meshPlanet) linksAndLists() {
	p.place("fra/b", "syd/b")
	p.converge()
	for endpoint, want := range map[string][]string{"fra": {"syd", "tok"}, "fra.b": {"syd.b", "tok"}, "syd.b": {"fra.b", "tok"}} {
		p.Eventually(func() error {
			peers := p.Fixture.Transport(endpoint).Peers()
			if !slices.EqualFunc(peers, want, func(p mesh.PeerStatus, name string) bool { return p.Name == name && p.State == "up" }) {
				return fmt.Errorf("%s has the links %+v, want %s", endpoint, peers, want)
			}
			return nil
		})
	}
	meshAwait(p.Planet, "GET /mesh", `"state":"up","to":"syd"`, "fra/a1")
	for _, machine := range []string{"fra/a1", "syd/b1", "tok"} {
		for _, path := range []string{"/mesh", "/mesh/self", "/nearest", "/datacenter/all"} {
			meshAwait(p.Planet, "GET "+path, `"fra"`, machine)
			if reply := p.Call(machine, "shop", "GET "+path).String(); strings.Contains(reply, `.b"`) || strings.Contains(reply, `.a"`) || strings.Contains(reply, `"down"`) {
				p.Errorf("%s at %s: %s", path, machine, reply)
			}
		}
	}
}

// relayedCalls go to the first sets, which do not serve shop.
func (p *meshPlanet) relayedCalls() {
	p.Call("tok", "shop", `POST /mesh/anchor {"location": "syd"}`)
	meshAwait(p.Planet, "GET /mesh", `"anchor":"syd"`, "fra/b1")
	p.Call("fra/b1", "shop", `POST /collection {"name": "own", "isLocal": true}`)
	p.Call("fra/b1", "shop", `POST /document/own {}`)
	_, err := p.Fixture.Transport("syd.b").Call(p.Ctx(), p.Find("fra/a1")[0].Config.Mesh.Listen, "leave-check", []byte("demo:shop:g1"))
	p.WantError(err, "(local)", "own")
}

func (p *meshPlanet) promises() {
	p.Call("fra/a1", "shop", `POST /collection {"name": "users", "strong": true, "invariants": {"unique": [["email"]]}}`)
	p.Call("fra/a1", "shop", `POST /collection {"name": "shows", "crdt": {"left": {"type": "counter", "min": 0}}}`)
	p.Call("fra/a1", "shop", `POST /document/users {"_key": "ana", "email": "a", "n": 0}`)
	p.Call("fra/a1", "shop", `POST /document/shows {"_key": "gala", "left": 2}`)
	meshAwaitRows(p.Planet, "RETURN LENGTH(shows)", "[1]", "syd/a1", "tok")
	p.place("fra/a")
	meshAwait(p.Planet, "GET /home/users/ana", `"home":"fra"`, "fra/b1")
	_, err := p.Try("syd/a1", "shop", `POST /document/users {"email": "a"}`)
	p.WantError(err, " 409 ")
	const sell = `POST /cursor {"query": "FOR d IN shows UPDATE d WITH {left: d.left - 1} IN shows"}`
	p.Call("syd/a1", "shop", sell)
	p.place("fra/b")
	p.Call("fra/a1", "shop", sell)
	meshAwaitRows(p.Planet, "FOR d IN shows RETURN d.left", "[0]", "tok")
	_, err = p.Try("tok", "shop", sell)
	p.WantError(err, "out-of-bounds")
}

func (p *meshPlanet) outsider() {
	p.Call("fra/a1", "shop", `POST /regions {"name": "eu", "locations": ["fra"], "outside": "forward"}`)
	p.Call("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	meshAwaitRows(p.Planet, "RETURN LENGTH(people)", "[0]", "syd/a1", "tok")
	for _, set := range []string{"a", "b"} {
		p.Move("shop.eu", "fra/"+set)
		p.place("syd/" + set)
		for _, machine := range []string{"syd/a1", "syd/b1", "tok"} {
			p.Call(machine, "shop", `POST /document/people {"region": "eu"}`, "Idempotency-Key: "+machine[:3])
		}
	}
	meshAwaitRows(p.Planet, "RETURN LENGTH(people)", "[2]", "fra/a1", "syd/a1", "tok")
}

// outsiderJoins writes at a set whose router is not used, and repeats that once the location has the region.
func (p *meshPlanet) outsiderJoins() {
	p.Call("tok", "shop", `POST /regions {"name": "north", "locations": ["fra", "tok"], "outside": "forward"}`)
	meshAwait(p.Planet, "GET /regions", "north", "syd/b1")
	const insert = `POST /document/people {"_key": "north:x", "region": "north"}`
	p.Call("syd/b1", "shop", insert, "Idempotency-Key: joins")
	p.Call("syd/b1", "shop", "GET /document/people/north:x")
	p.place("syd/a")
	p.Call("tok", "shop", `PATCH /regions/north {"locations": ["fra", "syd", "tok"]}`)
	p.Eventually(func() error {
		_, err := p.Fixture.Owner("syd").Fabric(tenant, "shop.north")
		if err != nil {
			_, err = p.Fixture.Owner("syd.b").Fabric(tenant, "shop.north")
		}
		return err
	})
	p.place("syd/b")
	p.Call("syd/b1", "shop", insert, "Idempotency-Key: joins")
}

// movesUnderWrites takes the home of a strong document back and forth, so a lost or repeated entry changes the count.
func (p *meshPlanet) movesUnderWrites() {
	writers := increment(p.Planet, "shop", "users", "ana", "fra/a1", "syd/b1")
	for _, set := range []string{"fra/a", "syd/a", "fra/b"} {
		p.place(set)
		p.converge()
	}
	meshAwaitRows(p.Planet, "FOR d IN users RETURN d.n", writers.Stop(), "fra/a1", "syd/a1", "tok")
}

func (p *meshPlanet) unnoticedMoves() {
	// Only the streams of fra's first set stay up, so the others see none of its second one.
	p.place("fra/a")
	p.converge()
	links := p.Fixture.Transport("fra.b").Links()
	p.Must(links.Cut("fra", "syd", false))
	p.Must(links.Cut("fra", "tok", false))
	p.place("fra/b")
	_, err := p.Try("fra/a1", "shop", `POST /document/shows {"left": 0}`, "Selvedge-Durability: 2", "Selvedge-Deadline: 300ms")
	p.WantError(err, " 50")
	p.insert("fra/a1", "syd/a1")
	p.place("fra/a")
	p.converge()

	// Both ends move while neither directory learns of the other move.
	first := p.Fixture.Transport("fra").Links()
	p.Must(first.Cut("fra", "syd", false))
	p.Must(first.Cut("fra", "tok", false))
	request, err := http.NewRequestWithContext(p.Ctx(), "POST", p.URL("fra/b1")+"/_fabric/shop/_api/document/c", strings.NewReader(`{"_key": "mine"}`))
	p.Must(err)
	request.Header.Set("Authorization", "apikey "+key)
	reply, err := http.DefaultClient.Do(request)
	p.Must(err)
	p.Must(reply.Body.Close())
	if p.rows++; reply.Header.Get("X-Gdn-Region") != "fra" {
		p.Error(reply.Header)
	}
	session := "Selvedge-Session: " + reply.Header.Get("Selvedge-Session")
	p.place("fra/b", "syd/b")
	p.Call("fra/a1", "shop", "GET /document/c/mine", session)
	_, err = p.Try("syd/a1", "shop", "GET /document/c/mine", session, "Selvedge-Deadline: 200ms")
	p.WantError(err, " 50")
	links.HealAll()
	meshAwait(p.Planet, "GET /mesh", `"state":"up","to":"fra"`, "tok") // it follows the frames alone
	first.HealAll()
	p.Call("syd/a1", "shop", "GET /document/c/mine", session)
	p.converge()
}

func (p *meshPlanet) rooms() {
	const room = "/streams/s/rooms/hall"
	p.Call("syd/b1", "shop", "POST /streams/s?global=true")
	guest, _, err := websocket.Dial(p.Ctx(), p.URL("syd/b1")+"/_fabric/shop/_api"+room+"/enter?data=4711",
		&websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + key}}})
	p.Must(err)
	for _, set := range []string{"fra/a", "fra/b"} {
		p.place(set)
		meshAwait(p.Planet, "GET "+room, `"data":4711`, "fra/a1", "tok")
	}
	p.Must(guest.CloseNow())
	meshAwait(p.Planet, "GET "+room, `"result":[]`, "fra/a1", "tok")
}

func (p *meshPlanet) firstSetsDown() {
	for _, first := range []string{"fra/a1", "syd/a1"} {
		p.converge() // later writes follow no change of the system fabric that another location lacks
		p.Stop(first)
		p.converge()
		p.Call("fra/b1", "shop", `POST /document/shows {"left": 0}`, "Selvedge-Durability: 3")
		p.Call("syd/b1", "shop", `POST /document/people {"region": "eu"}`)
		p.Call("tok", "shop", `POST /document/people {"region": "eu"}`)
	}
	refuseRepeat(p.Planet, "syd/b1", "shop", `POST /document/people {"region": "eu"}`, "syd", "set a")
	p.Start("fra/a1")
	p.Start("syd/a1")
}

func (p *meshPlanet) delegate() {
	p.Add("syd/b2")
	for _, machine := range []string{"b2", "b1", "b2"} {
		p.Eventually(func() error { return p.Fixture.RunOn(p.Ctx(), "syd.b", tenant, "shop", machine) })
		p.converge()
	}
	p.place("fra/a")
	p.converge()
	p.place("syd/a")
	p.converge()
}

// meshClock is a wall clock that a test can set.
type meshClock struct {
	env.Clock
	aheadMs *atomic.Int64
}

func (c meshClock) WallMs() int64 { return c.Clock.WallMs() + c.aheadMs.Load() }

func TestClocksAndRelaysWithSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Fixture.FullMesh = 2
		var aheadMs atomic.Int64
		hardware := p.Fixture.Hardware
		p.Fixture.Hardware = func(c node.Config) (env.Env, disk.FS) {
			e, fs := hardware(c)
			if c.Machine.Set == "b" {
				e.Clock = meshClock{e.Clock, &aheadMs}
			}
			return e, fs
		}
		p.Add("fra/a1")
		p.Add("syd/a1")
		p.Define("fra/b1")
		aheadMs.Store(time.Hour.Milliseconds())
		p.Eventually(func() error { return p.TryStart("fra/b1") })
		for _, ahead := range []time.Duration{time.Hour, 0} { // the set has no scope, and so no link
			aheadMs.Store(ahead.Milliseconds())
			p.Eventually(func() error {
				l := p.Fixture.Owner("fra.b").AllLocations()[1]
				if off := time.Duration(l.ClockOffsetMilliseconds)*time.Millisecond + ahead; off.Abs() > time.Minute || l.State != "up" {
					return fmt.Errorf("a set that is %v ahead sees %+v", ahead, l)
				}
				return nil
			})
		}

		// The third location ends the full mesh, so it relays what a cut holds up.
		p.Add("tok/a1")
		p.Call("syd", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd,tok"}}`)
		p.Call("syd", "shop", `POST /collection {"name": "c"}`)
		meshAwaitRows(p, "RETURN LENGTH(c)", "[0]", "fra", "tok")
		p.Cut("fra/b", "syd")
		for i, set := range []string{"fra/a", "fra/b"} {
			p.Move("shop", set)
			p.Call("fra", "shop", "POST /document/c {}")
			p.Call("syd", "shop", "POST /document/c {}")
			meshAwaitRows(p, "RETURN LENGTH(c)", fmt.Sprintf("[%d]", 2*i+2), "fra", "syd", "tok")
		}
	})
}

func TestEmulatedLinksCoverSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := &meshPlanet{Planet: testplanet.New(t)}
		port := testnet.Ports(t, 4)
		testplanet.NewDev(t, "fra,syd", p.Folder, func(c *node.DevConfig) {
			c.Sets, c.Fixture, c.Port, c.WAN = 2, p.Fixture, port, node.WAN{RoundTrip: 4 * time.Millisecond}
		})
		for i, name := range []string{"fra/b1", "syd/b1"} { // so that the requests of p reach the second sets
			p.Define(name).Config.HTTP.Listen = fmt.Sprintf("127.0.0.1:%d", port+2+i)
		}
		p.Call("fra", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd"}}`)
		p.Call("fra", "shop", `POST /collection {"name": "c"}`)
		meshAwaitRows(p.Planet, "RETURN LENGTH(c)", "[0]", "syd")
		p.place("fra/b", "syd/b")
		meshAwait(p.Planet, "GET /mesh", `"state":"up","to":"syd"`, "syd", "fra")
		if link := field(p.Call("fra", "shop", "GET /mesh"), "links").Items()[0]; field(link, "oneWayMs").Float64() != 2 {
			t.Error(link)
		}
		p.Call("syd", "_system", `PUT /mesh/links/fra/syd {"state": "cut"}`)
		p.Must(p.Fixture.Transport("fra.b").WaitDown(p.Ctx(), "syd.b"))
		p.insert("fra")
		p.Eventually(func() error {
			reply := p.Call("syd", "shop", "GET /mesh")
			if link := field(reply, "links").Items()[0]; field(link, "state").Str() != "cut" || field(link, "lag", "entries").Float64() == 0 {
				return fmt.Errorf("no lag from fra to syd: %s", reply)
			}
			return nil
		})
		p.Call("syd", "_system", "DELETE /mesh/links")
		meshAwaitRows(p.Planet, "RETURN LENGTH(c)", "[1]", "syd")
	})
}
