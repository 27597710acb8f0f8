package settest

import (
	"context"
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
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node"
)

// meshPlanet has the fabric shop at fra and syd, which have two sets each, and at tok, which is a plain location.
type meshPlanet struct {
	*planet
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
func (p *planet) meshAwait(request, want string, machines ...string) {
	p.Helper()
	for _, machine := range machines {
		p.eventually(func() error {
			reply, err := p.try(machine, "shop", request)
			if err == nil && !strings.Contains(reply.String(), want) {
				err = fmt.Errorf("%s at %s: %s, want %s", request, machine, reply, want)
			}
			return err
		})
	}
}

func (p *planet) meshAwaitRows(query, want string, machines ...string) {
	p.Helper()
	p.meshAwait(fmt.Sprintf(`POST /cursor {"query": %q}`, query), `"result":`+want, machines...)
}

func (p *meshPlanet) insert(machines ...string) {
	p.Helper()
	for _, machine := range machines {
		p.call(machine, "shop", `POST /document/c {}`)
		p.rows++
	}
}

// converge writes at all locations, and waits until each has all rows.
func (p *meshPlanet) converge() {
	p.Helper()
	p.insert("fra/b1", "syd/b1", "tok")
	p.meshAwaitRows("RETURN LENGTH(c)", fmt.Sprintf("[%d]", p.rows), "fra/b1", "syd/b1", "tok")
}

func (p *meshPlanet) place(sets ...string) {
	p.Helper()
	for _, set := range sets {
		p.move("shop", set)
	}
}

func TestScopesReplicateBetweenSets(t *testing.T) {
	t.Parallel()
	p := &meshPlanet{planet: newPlanet(t)}
	p.configure = func(c *node.Config) {
		c.Logger = slog.New(slog.NewTextHandler(meshLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	p.add("fra/a1", "fra/b1", "syd/a1", "syd/b1")
	plain := p.define("tok/a1").config
	plain.Machine = node.DefaultConfig().Machine
	tok, err := node.Start(p.ctx(), plain)
	p.must(err)
	t.Cleanup(func() { _ = tok.Close(context.Background()) })
	p.call("fra/a1", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd,tok"}}`)
	p.call("fra/a1", "shop", `POST /collection {"name": "c"}`)
	p.meshAwaitRows("RETURN LENGTH(c)", "[0]", "syd/a1", "tok")
	for _, step := range []func(){p.linksAndLists, p.relayedCalls, p.promises, p.outsider, p.outsiderJoins, p.movesUnderWrites, p.unnoticedMoves, p.rooms, p.firstSetsDown, p.delegate} {
		step()
	}
}

func (p *meshPlanet) linksAndLists() {
	p.place("fra/b", "syd/b")
	p.converge()
	for endpoint, want := range map[string][]string{"fra": {"syd", "tok"}, "fra.b": {"syd.b", "tok"}, "syd.b": {"fra.b", "tok"}} {
		p.eventually(func() error {
			peers := p.fixture.Transport(endpoint).Peers()
			if !slices.EqualFunc(peers, want, func(p mesh.PeerStatus, name string) bool { return p.Name == name && p.State == "up" }) {
				return fmt.Errorf("%s has the links %+v, want %s", endpoint, peers, want)
			}
			return nil
		})
	}
	p.meshAwait("GET /mesh", `"state":"up","to":"syd"`, "fra/a1")
	for _, machine := range []string{"fra/a1", "syd/b1", "tok"} {
		for _, path := range []string{"/mesh", "/mesh/self", "/nearest", "/datacenter/all"} {
			p.meshAwait("GET "+path, `"fra"`, machine)
			if reply := p.call(machine, "shop", "GET "+path).String(); strings.Contains(reply, `.b"`) || strings.Contains(reply, `.a"`) || strings.Contains(reply, `"down"`) {
				p.Errorf("%s at %s: %s", path, machine, reply)
			}
		}
	}
}

// relayedCalls go to the first sets, which do not serve shop.
func (p *meshPlanet) relayedCalls() {
	p.call("tok", "shop", `POST /mesh/anchor {"location": "syd"}`)
	p.meshAwait("GET /mesh", `"anchor":"syd"`, "fra/b1")
	p.call("fra/b1", "shop", `POST /collection {"name": "own", "isLocal": true}`)
	p.call("fra/b1", "shop", `POST /document/own {}`)
	_, err := p.fixture.Transport("syd.b").Call(p.ctx(), p.find("fra/a1")[0].config.Mesh.Listen, "leave-check", []byte("demo:shop:g1"))
	p.wantError(err, "(local)", "own")
}

func (p *meshPlanet) promises() {
	p.call("fra/a1", "shop", `POST /collection {"name": "users", "strong": true, "invariants": {"unique": [["email"]]}}`)
	p.call("fra/a1", "shop", `POST /collection {"name": "shows", "crdt": {"left": {"type": "counter", "min": 0}}}`)
	p.call("fra/a1", "shop", `POST /document/users {"_key": "ana", "email": "a", "n": 0}`)
	p.call("fra/a1", "shop", `POST /document/shows {"_key": "gala", "left": 2}`)
	p.meshAwaitRows("RETURN LENGTH(shows)", "[1]", "syd/a1", "tok")
	p.place("fra/a")
	p.meshAwait("GET /home/users/ana", `"home":"fra"`, "fra/b1")
	_, err := p.try("syd/a1", "shop", `POST /document/users {"email": "a"}`)
	p.wantError(err, " 409 ")
	const sell = `POST /cursor {"query": "FOR d IN shows UPDATE d WITH {left: d.left - 1} IN shows"}`
	p.call("syd/a1", "shop", sell)
	p.place("fra/b")
	p.call("fra/a1", "shop", sell)
	p.meshAwaitRows("FOR d IN shows RETURN d.left", "[0]", "tok")
	_, err = p.try("tok", "shop", sell)
	p.wantError(err, "out-of-bounds")
}

func (p *meshPlanet) outsider() {
	p.call("fra/a1", "shop", `POST /regions {"name": "eu", "locations": ["fra"], "outside": "forward"}`)
	p.call("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	p.meshAwaitRows("RETURN LENGTH(people)", "[0]", "syd/a1", "tok")
	for _, set := range []string{"a", "b"} {
		p.move("shop.eu", "fra/"+set)
		p.place("syd/" + set)
		for _, machine := range []string{"syd/a1", "syd/b1", "tok"} {
			p.call(machine, "shop", `POST /document/people {"region": "eu"}`, "Idempotency-Key: "+machine[:3])
		}
	}
	p.meshAwaitRows("RETURN LENGTH(people)", "[2]", "fra/a1", "syd/a1", "tok")
}

// outsiderJoins writes at a set whose router is not used, and repeats that once the location has the region.
func (p *meshPlanet) outsiderJoins() {
	p.call("tok", "shop", `POST /regions {"name": "north", "locations": ["fra", "tok"], "outside": "forward"}`)
	p.meshAwait("GET /regions", "north", "syd/b1")
	const insert = `POST /document/people {"_key": "north:x", "region": "north"}`
	p.call("syd/b1", "shop", insert, "Idempotency-Key: joins")
	p.call("syd/b1", "shop", "GET /document/people/north:x")
	p.place("syd/a")
	p.call("tok", "shop", `PATCH /regions/north {"locations": ["fra", "syd", "tok"]}`)
	p.eventually(func() error {
		_, err := p.fixture.Owner("syd").Fabric(tenant, "shop.north")
		if err != nil {
			_, err = p.fixture.Owner("syd.b").Fabric(tenant, "shop.north")
		}
		return err
	})
	p.place("syd/b")
	p.call("syd/b1", "shop", insert, "Idempotency-Key: joins")
}

// movesUnderWrites takes the home of a strong document back and forth, so a lost or repeated entry changes the count.
func (p *meshPlanet) movesUnderWrites() {
	writers := p.increment("shop", "users", "ana", "fra/a1", "syd/b1")
	for _, set := range []string{"fra/a", "syd/a", "fra/b"} {
		p.place(set)
		p.converge()
	}
	p.meshAwaitRows("FOR d IN users RETURN d.n", writers.stop(), "fra/a1", "syd/a1", "tok")
}

func (p *meshPlanet) unnoticedMoves() {
	// Only the streams of fra's first set stay up, so the others see none of its second one.
	p.place("fra/a")
	p.converge()
	links := p.fixture.Transport("fra.b").Links()
	p.must(links.Cut("fra", "syd", false))
	p.must(links.Cut("fra", "tok", false))
	p.place("fra/b")
	_, err := p.try("fra/a1", "shop", `POST /document/shows {"left": 0}`, "Selvedge-Durability: 2", "Selvedge-Deadline: 300ms")
	p.wantError(err, " 50")
	p.insert("fra/a1", "syd/a1")
	p.place("fra/a")
	p.converge()

	// Both ends move while neither directory learns of the other move.
	first := p.fixture.Transport("fra").Links()
	p.must(first.Cut("fra", "syd", false))
	p.must(first.Cut("fra", "tok", false))
	request, err := http.NewRequestWithContext(p.ctx(), "POST", p.url("fra/b1")+"/_fabric/shop/_api/document/c", strings.NewReader(`{"_key": "mine"}`))
	p.must(err)
	request.Header.Set("Authorization", "apikey "+key)
	reply, err := p.http.Do(request)
	p.must(err)
	p.must(reply.Body.Close())
	if p.rows++; reply.Header.Get("X-Gdn-Region") != "fra" {
		p.Error(reply.Header)
	}
	session := "Selvedge-Session: " + reply.Header.Get("Selvedge-Session")
	p.place("fra/b", "syd/b")
	p.call("fra/a1", "shop", "GET /document/c/mine", session)
	_, err = p.try("syd/a1", "shop", "GET /document/c/mine", session, "Selvedge-Deadline: 200ms")
	p.wantError(err, " 50")
	links.HealAll()
	p.meshAwait("GET /mesh", `"state":"up","to":"fra"`, "tok") // it follows the frames alone
	first.HealAll()
	p.call("syd/a1", "shop", "GET /document/c/mine", session)
	p.converge()
}

func (p *meshPlanet) rooms() {
	const room = "/streams/s/rooms/hall"
	p.call("syd/b1", "shop", "POST /streams/s?global=true")
	guest, _, err := websocket.Dial(p.ctx(), p.url("syd/b1")+"/_fabric/shop/_api"+room+"/enter?data=4711",
		&websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + key}}})
	p.must(err)
	for _, set := range []string{"fra/a", "fra/b"} {
		p.place(set)
		p.meshAwait("GET "+room, `"data":4711`, "fra/a1", "tok")
	}
	p.must(guest.CloseNow())
	p.meshAwait("GET "+room, `"result":[]`, "fra/a1", "tok")
}

func (p *meshPlanet) firstSetsDown() {
	for _, first := range []string{"fra/a1", "syd/a1"} {
		p.converge() // later writes follow no change of the system fabric that another location lacks
		p.stop(first)
		p.converge()
		p.call("fra/b1", "shop", `POST /document/shows {"left": 0}`, "Selvedge-Durability: 3")
		p.call("syd/b1", "shop", `POST /document/people {"region": "eu"}`)
		p.call("tok", "shop", `POST /document/people {"region": "eu"}`)
	}
	p.refuseRepeat("syd/b1", "shop", `POST /document/people {"region": "eu"}`, "syd", "set a")
	p.start("fra/a1")
	p.start("syd/a1")
}

func (p *meshPlanet) delegate() {
	p.add("syd/b2")
	for _, machine := range []string{"b2", "b1", "b2"} {
		p.eventually(func() error { return p.fixture.RunOn(p.ctx(), "syd.b", tenant, "shop", machine) })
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
	t.Parallel()
	p := newPlanet(t)
	p.fixture.FullMesh = 2
	var aheadMs atomic.Int64
	hardware := p.fixture.Hardware
	p.fixture.Hardware = func(c node.Config) (env.Env, disk.FS) {
		e, fs := hardware(c)
		if c.Machine.Set == "b" {
			e.Clock = meshClock{e.Clock, &aheadMs}
		}
		return e, fs
	}
	p.add("fra/a1")
	p.add("syd/a1")
	p.define("fra/b1")
	aheadMs.Store(time.Hour.Milliseconds())
	p.eventually(func() error { return p.tryStart("fra/b1") })
	for _, ahead := range []time.Duration{time.Hour, 0} { // the set has no scope, and so no link
		aheadMs.Store(ahead.Milliseconds())
		p.eventually(func() error {
			l := p.fixture.Owner("fra.b").AllLocations()[1]
			if off := time.Duration(l.ClockOffsetMilliseconds)*time.Millisecond + ahead; off.Abs() > time.Minute || l.State != "up" {
				return fmt.Errorf("a set that is %v ahead sees %+v", ahead, l)
			}
			return nil
		})
	}

	// The third location ends the full mesh, so it relays what a cut holds up.
	p.add("tok/a1")
	p.call("syd", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd,tok"}}`)
	p.call("syd", "shop", `POST /collection {"name": "c"}`)
	p.meshAwaitRows("RETURN LENGTH(c)", "[0]", "fra", "tok")
	p.cut("fra/b", "syd")
	for i, set := range []string{"fra/a", "fra/b"} {
		p.move("shop", set)
		p.call("fra", "shop", "POST /document/c {}")
		p.call("syd", "shop", "POST /document/c {}")
		p.meshAwaitRows("RETURN LENGTH(c)", fmt.Sprintf("[%d]", 2*i+2), "fra", "syd", "tok")
	}
}

func TestEmulatedLinksCoverSets(t *testing.T) {
	t.Parallel()
	p := &meshPlanet{planet: newPlanet(t)}
	c := node.DevConfig{Sets: 2, APIKey: key, Data: p.folder, Fixture: p.fixture, Port: testport.Take(t, 4), Limits: node.DefaultConfig().Limits}
	c.WAN, c.Limits.Memtable = node.WAN{RoundTrip: 4 * time.Millisecond}, 4<<20
	for i, name := range []string{"fra", "syd"} {
		c.Places = append(c.Places, mesh.Place{ID: name, Longitude: float64(i)})
		m := &machine{name: name + "/b1"}
		m.config.HTTP.Listen = fmt.Sprintf("127.0.0.1:%d", c.Port+2+i)
		p.machines = append(p.machines, m)
	}
	dev, err := node.StartDev(p.ctx(), c)
	p.must(err)
	t.Cleanup(func() { _ = dev.Close(context.Background()) })
	p.call("fra", "_system", `POST /database {"name": "shop", "options": {"dcList": "fra,syd"}}`)
	p.call("fra", "shop", `POST /collection {"name": "c"}`)
	p.meshAwaitRows("RETURN LENGTH(c)", "[0]", "syd")
	p.place("fra/b", "syd/b")
	p.meshAwait("GET /mesh", `"state":"up","to":"syd"`, "syd", "fra")
	if link := field(p.call("fra", "shop", "GET /mesh"), "links").Items()[0]; field(link, "oneWayMs").Float64() != 2 {
		t.Error(link)
	}
	p.call("syd", "_system", `PUT /mesh/links/fra/syd {"state": "cut"}`)
	p.must(p.fixture.Transport("fra.b").WaitDown(p.ctx(), "syd.b"))
	p.insert("fra")
	p.eventually(func() error {
		reply := p.call("syd", "shop", "GET /mesh")
		if link := field(reply, "links").Items()[0]; field(link, "state").Str() != "cut" || field(link, "lag", "entries").Float64() == 0 {
			return fmt.Errorf("no lag from fra to syd: %s", reply)
		}
		return nil
	})
	p.call("syd", "_system", "DELETE /mesh/links")
	p.meshAwaitRows("RETURN LENGTH(c)", "[1]", "syd")
}
