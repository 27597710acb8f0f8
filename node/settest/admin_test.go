package settest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// operated is a planet whose disks report what the test wants.
type operated struct {
	*testplanet.Planet
	usage sync.Map // the name of a set to its vfs.DiskUsage
}

type operatedDisk struct {
	disk.FS
	planet *operated
	set    string
}

func (d operatedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if usage, given := d.planet.usage.Load(d.set); given {
		return usage.(vfs.DiskUsage), nil
	}
	return vfs.DiskUsage{AvailBytes: 90 << 30, TotalBytes: 100 << 30}, nil
}

func newOperated(t *testing.T, configure func(*node.Config), machines ...string) *operated {
	p := &operated{Planet: testplanet.New(t)}
	hardware := p.Fixture.Hardware
	p.Fixture.Hardware = func(c node.Config) (env.Env, disk.FS) {
		e, fs := hardware(c)
		return e, operatedDisk{fs, p, c.Machine.Set}
	}
	p.Configure, p.Fixture.ImbalanceDelay = configure, 200*time.Millisecond
	p.Add(machines...)
	return p
}

func (p *operated) setFree(set string, bytes int64) {
	p.usage.Store(set, vfs.DiskUsage{AvailBytes: uint64(bytes), TotalBytes: 100 << 30})
}

func (p *operated) sets(machine string) client.Sets {
	return client.Sets{Client: p.Client(machine, "_system")}
}

// awaitReply waits until the reply has each text, or lacks it if it begins with "!".
func (p *operated) awaitReply(machine, request string, texts ...string) {
	p.Helper()
	p.Eventually(func() error {
		reply, err := p.Try(machine, "_system", request)
		body := string(value.AppendJSON(nil, reply))
		for _, text := range texts {
			if part, absent := strings.CutPrefix(text, "!"); strings.Contains(body, part) == absent {
				return fmt.Errorf("want %s: %s", text, body)
			}
		}
		return err
	})
}

func (p *operated) wantRefusal(machine, request string, texts ...string) {
	p.Helper()
	_, err := p.Try(machine, "_system", request)
	p.WantError(err, texts...)
}

// awaitScopes waits until the set with an index has so many copies whose names begin with a prefix.
func (p *operated) awaitScopes(set int, prefix string, count int) (found []client.SetScope) {
	p.Helper()
	sets := p.sets("fra/a1")
	p.Eventually(func() error {
		list, err := sets.List(p.Context())
		if err != nil {
			return err
		}
		found = slices.DeleteFunc(list[set].Scopes, func(s client.SetScope) bool { return !strings.HasPrefix(s.Fabric, prefix) })
		if len(found) != count || list[set].State != client.SetUp {
			return fmt.Errorf("want %d of %s: %+v", count, prefix, found)
		}
		return nil
	})
	return found
}

// fillShop creates a fabric of more than a megabyte in the first set, whose restart puts it on disk.
func (p *operated) fillShop() {
	p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
	p.Call("fra/a1", "shop", `POST /collection {"name": "c"}`)
	for seed := range uint64(4) {
		p.Call("fra/a1", "shop", fmt.Sprintf(`POST /document/c {"text": "%x"}`, env.Bytes(env.Seeded(seed), 300<<10)))
	}
	p.Stop("fra/a1")
	p.Start("fra/a1")
}

func TestOperatorMoves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, nil, "fra/a1")
		p.fillShop()
		p.wantRefusal("fra/a1", `POST /sets/b/fabrics {"fabric": "shop"}`, "one replica set")
		p.Add("fra/b1")
		sets, shop := p.sets("fra/b1"), client.FabricMove{Fabric: "shop"}
		p.wantRefusal("fra/b1", `POST /sets/x/fabrics {"fabric": "shop"}`, " 400 ", "a, b")
		p.wantRefusal("fra/b1", `POST /sets/a/fabrics {"tenant": "other", "fabric": "shop"}`, " 404 ")
		p.wantRefusal("fra/b1", `DELETE /sets/b/moves/shop?tenant=other`, " 404 ")
		p.wantRefusal("fra/b1", `POST /sets/b/fabrics {"fabric": "_system"}`, "serves every fabric")

		p.setFree("b", node.DefaultConfig().Limits.DiskReserve*3/2+p.awaitScopes(0, "shop", 1)[0].Bytes/2)
		p.WantError(sets.Move(p.Ctx(), shop, "b", nil), "stays in set a", "would need")
		p.usage.Clear()

		// The cursor delays each handover.
		p.Call("fra/a1", "shop", `POST /cursor {"query": "FOR i IN 1..9 RETURN i", "batchSize": 1, "ttl": 120}`)
		p.WantError(sets.Move(p.Ctx(), shop, "b", func(s client.SetScope) {
			if strings.Contains(s.Move.WaitsFor, "cursors") {
				p.setFree("b", 0)
			}
		}), "would need")
		p.awaitScopes(1, "shop", 0)
		p.usage.Clear()
		for range 5 {
			p.Call("fra/a1", "_system", `POST /sets/b/fabrics {"fabric": "shop"}`)
			p.Must(sets.CancelMove(p.Ctx(), shop, "b"))
		}
		p.WantError(sets.Move(p.Ctx(), shop, "b", func(client.SetScope) { p.Must(sets.CancelMove(p.Ctx(), shop, "b")) }), "was cancelled")
		p.Call("fra/b1", "_system", `POST /sets/b/fabrics {"fabric": "shop", "force": true}`)
		p.Must(sets.Move(p.Ctx(), shop, "b", nil))
		p.WantError(sets.CancelMove(p.Ctx(), shop, "b"), "past its handover")

		p.Call("fra/a1", "shop", `POST /cursor {"query": "FOR i IN 1..9 RETURN i", "batchSize": 1, "ttl": 120}`)
		restart := sync.OnceFunc(func() { p.Stop("fra/b1"); p.Start("fra/b1") })
		p.Must(sets.Move(p.Ctx(), shop, "a", func(client.SetScope) { restart() }))
		if got := p.Query("fra/b1", "shop", "RETURN LENGTH(c)"); got != "[4]" {
			t.Fatal(got)
		}
	})
}

func TestFirstSetAtItsReserveGrows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, nil, "fra/a1")
		p.fillShop()
		p.usage.Store("a", vfs.DiskUsage{AvailBytes: 1 << 10, TotalBytes: 2 << 20})
		p.awaitReply("fra/a1", "GET /mesh/self", "kept in reserve")
		p.Add("fra/b1")
		p.awaitReply("fra/a1", "GET /mesh/self", "half of the disk")
		p.awaitReply("fra/b1", "GET /health/ready", "!kept in reserve")
		p.awaitReply("fra/a1", "GET /sets", `!"down"`)
		p.Must(p.sets("fra/a1").Drain(p.Ctx(), "a", nil))
		p.awaitScopes(0, "shop", 0)
		p.Call("fra/a1", "shop", `POST /document/c {}`)
		p.wantRefusal("fra/a1", `POST /collection {"name": "c"}`, "kept in reserve")
		p.wantRefusal("fra/a1", "DELETE /sets/a", "cannot be removed")
		p.wantRefusal("fra/a1", "POST /sets/b/drain", "no set besides")
		p.Eventually(func() error {
			p.Query("fra/b1", "shop", "RETURN 1")
			rates := field(p.Call("fra/a1", "_system", "GET /mesh/history?span=minutes"), "figures", "queries")
			if !strings.ContainsAny(string(value.AppendJSON(nil, rates)), "123456789") {
				return errors.New("the history lacks the queries of set b")
			}
			return nil
		})
	})
}

func TestMachineRequestsReachTheirSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, func(c *node.Config) { c.Machine.Name = "m" + c.Machine.Name[1:] }, "fra/a1", "fra/b1", "fra/b2")
		p.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
		p.Move("shop", "fra/b")
		p.awaitReply("fra/a1", "GET /machines", `"set":"a"`, `"follower"`)
		p.awaitReply("fra/a1", "GET /mesh/self", `"m2"`, "!address")
		p.awaitReply("fra/a1", "GET /mesh/events", "set b: set b serves", "!set b: set a:")
		p.wantRefusal("fra/a1", "POST /machines/m1/drain", "a or b", "--set")
		p.wantRefusal("fra/a1", "DELETE /machines/m2?set=a", " 404 ")
		p.wantRefusal("fra/a1", `POST /machines/m1/fabrics?set=a {"fabric": "shop"}`, "set b serves shop")
		p.awaitReply("fra/a1", `POST /machines/m2/fabrics {"fabric": "shop"}`)
		machines := client.Machines{Client: p.Client("fra/a1", "_system"), Set: "b"}
		if owner, err := machines.Drain(p.Ctx(), "m1"); err != nil || owner != "m2" {
			t.Fatal(owner, err)
		}
		p.Must(machines.Remove(p.Ctx(), "m1"))
		p.Must(machines.Add(p.Ctx(), p.Find("fra/b1")[0].Config.Machine.Listen))

		p.Stop("fra/a1")
		p.awaitReply("fra/b2", "GET /sets", `"state":"down","url":"`+p.URL("fra/a1"), `"state":"up"`)
		p.awaitReply("fra/b2", "GET /health/ready", "set a does not answer", "passive copy is cut off")
	})
}

func TestDrainAndRemoveSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOperated(t, func(c *node.Config) { c.Machine.Balance = true }, "fra/a1")
		p.Call("fra/a1", "_system", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 4}}`)
		p.Call("fra/a1", "_system", `POST /document/c [{"_key": "a"}, {"_key": "b"}, {"_key": "c"}, {"_key": "d"}, {"_key": "e"}]`)
		p.Add("fra/b1", "fra/b2")
		shard := p.awaitScopes(1, "_system.", 2)[0].Fabric // by the balancer
		p.awaitReply("fra/b1", "GET /sets/moves/plan", `"result":[]`)
		sets := p.sets("fra/a1")
		p.WantError(sets.Remove(p.Ctx(), "b"), "machine drain --set b")

		p.setFree("a", 10<<30)
		p.WantError(sets.Drain(p.Ctx(), "b", func(left client.DrainProgress) {
			if strings.Contains(left.WaitsFor, "fifth of its disk") {
				p.WantError(sets.Remove(p.Ctx(), "b"), "still has", shard)
				p.Must(sets.Undrain(p.Ctx(), "b"))
			}
		}), "ended the drain")
		p.Call("fra/b1", "_system", "POST /sets/b/drain")
		p.Call("fra/a1", "_system", `POST /database {"name": "late"}`)
		p.wantRefusal("fra/a1", `POST /sets/b/fabrics {"fabric": "late"}`, "is draining")
		p.Stop("")
		p.usage.Clear()
		p.Start("fra/a1")
		p.awaitReply("fra/a1", "GET /sets", `"state":"down"`, shard)
		p.WantError(sets.Remove(p.Ctx(), "b"), "still has")
		p.Start("fra/b")
		p.Eventually(func() error { return sets.Remove(p.Context(), "b") })
		for _, m := range p.Find("fra/b") {
			select {
			case err := <-m.Running.Failed():
				if p.WantError(err, "set was removed"); !errors.Is(err, node.ErrLeft) {
					t.Error(err)
				}
			case <-p.Ctx().Done():
				t.Fatal(m.Name, "goes on")
			}
			_ = m.Running.Close(context.Background()) // it has failed
			m.Running = nil
		}
		p.WantError(p.TryStart("fra/b"), "set was removed")
		p.awaitReply("fra/a1", "GET /sets", `!"name":"b"`)
		if got := p.Query("fra/a1", "_system", "RETURN LENGTH(c)"); got != "[5]" {
			t.Fatal(got)
		}
	})
}
