package node_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/value"
)

// TestDiskFillsWhileJoining checks that a joining location does not hang when its disk fills up. The first start asks for a
// restart (ErrReopen), and the second reports that the copy is incomplete.
func TestDiskFillsWhileJoining(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		p.Define("syd")
		makeCollection(t, p.Fabric("fra", "_system"), "c")
		var logWrites atomic.Int64
		full := disk.NewFault(disk.Real())
		full.Plan(func(_ int64, op disk.Op) error {
			// The first writes are the identity and the registration; the copy follows.
			if op.Kind == "write" && (!strings.HasSuffix(op.Path, ".log") || logWrites.Load() < 6) {
				if strings.HasSuffix(op.Path, ".log") {
					logWrites.Add(1)
				}
				return nil
			}
			if op.Kind == "write" {
				return syscall.ENOSPC
			}
			return nil
		})
		p.Machine("syd").Disk = full
		if err := p.TryStart("syd"); !errors.Is(err, node.ErrReopen) {
			t.Fatalf("joining on a disk that fills up: %v", err)
		}
		full.Plan(func(_ int64, op disk.Op) error {
			if op.Kind == "write" {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := p.TryStart("syd"); err == nil || errors.Is(err, node.ErrReopen) || !strings.Contains(err.Error(), "no complete copy") {
			t.Fatalf("joining on a full disk: %v", err)
		}
		full.Plan(nil) // there is room now
		p.Start("syd")
		p.Fabric("syd", "_system")
	})
}

func TestRemovalsFreeADiskThatOwnDataHasFilled(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const capacity, reserve, api = 48 << 20, 16 << 20, "/_fabric/junk/_api/"
		p := testplanet.New(t)
		cfg := &p.Define("fra").Config
		cfg.Limits.DiskReserve, cfg.Limits.Memtable = reserve, 512<<10
		p.Machine("fra").Disk = disk.NewLimited(disk.Real(), cfg.Data, capacity)
		start := func() caller {
			p.Start("fra")
			return caller{t, p.Node("fra")}
		}
		c := start()
		c.expect(201, "", "POST", "/_api/database", `{"name":"junk"}`)
		junk := p.Fabric("fra", "junk")
		makeCollection(t, junk, "t")
		c.expect(201, "", "POST", api+"cursor", `{"query":"FOR k IN ['a', 'b', 'c'] INSERT {_key: k} INTO t"}`)
		c.expect(201, "", "PUT", api+"files/t/a/f", "x")
		random, pad := rand.NewChaCha8([32]byte{}), make([]byte, 96<<10)
		insert := func() error {
			_, _ = random.Read(pad)
			doc := value.Object().With("pad", value.String(base64.StdEncoding.EncodeToString(pad)))
			_, err := junk.Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "t", "", doc)}})
			return err
		}
		var err error
		for err == nil {
			p.Pass(time.Millisecond) // lets the store compact; in a write stall, a second writer would stop the clock
			err = insert()
		}
		if fabric.CodeOf(err) != fabric.ReadOnly || !c.to.Health().Ready {
			t.Fatalf("the reserve has not held: %v", err)
		}

		p.Stop("fra")
		cfg.Limits.DiskReserve = capacity - disk.FolderBytes(cfg.Data) + 4<<20 // obsolete files have counted towards the refusal
		c = start()
		p.Await("the refusal", func() bool { return c.to.Health().ReadOnly != "" })
		c.expect(200, "", "DELETE", api+"files/t/a/f", "")
		c.expect(202, "", "DELETE", api+"document/t/a", "")
		c.expect(201, "", "POST", api+"cursor", `{"query":"REMOVE 'b' IN t"}`, "Idempotency-Key", "once")
		// A truncation is deferred, and so needs no room, only once the versions of the members are known.
		p.Await("the feature level", func() bool {
			f, err := c.to.Fabric("demo", "junk")
			return err == nil && f.FeatureLevel() != 0
		})
		c.expect(200, "", "PUT", api+"collection/t/truncate", "", "Idempotency-Key", "twice")
		p.Await("the space of the documents", func() bool {
			if free := capacity - disk.FolderBytes(cfg.Data); free < cfg.Limits.DiskReserve/8 {
				t.Fatalf("the truncation has left only %d bytes free", free)
			}
			return c.to.Health().ReadOnly == ""
		})
		c.expect(200, "", "DELETE", api+"collection/t", "")
		c.expect(200, "", "DELETE", "/_api/database/junk", "")
		p.Await("free space", func() bool { return c.to.Health().ReadOnly == "" && disk.FolderBytes(cfg.Data) < capacity/4 })
		makeCollection(t, p.Fabric("fra", "_system"), "c")
	})
}

func TestReplicationLeavesHalfOfTheReserve(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const reserve = 1 << 20
		p := testplanet.New(t, "fra")
		p.Define("syd")
		p.SetRoom("syd", 1<<30)
		p.Machine("syd").Config.Limits.DiskReserve = reserve
		p.Start("syd")
		syd := p.Node("syd")
		p.AwaitContact()
		fra := caller{t, p.Node("fra")}
		fra.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"fra,syd"}}`)
		shop := p.Fabric("syd", "shop")
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		has := func(key string) bool {
			_, found, _ := shop.Get(p.Ctx(), "c", key)
			return found
		}

		p.SetRoom("syd", reserve/4)
		fra.expect(202, "", "POST", "document/c", `{"pad":"`+strings.Repeat("x", reserve/4)+`"}`)
		p.Await("the pause", func() bool { return strings.Contains(strings.Join(syd.Health().Reasons, " "), "reads here are stale") })
		fra.expect(202, "", "POST", "document/c", `{"_key":"late"}`)
		fra.expect(200, "", "POST", "/_fabric/_system/_api/collection", `{"name":"c"}`, "Selvedge-Durability", "2")
		if has("late") {
			t.Error("a write was applied within the last half of the reserve")
		}
		p.SetRoom("syd", 1<<30)
		p.Await("the delayed write", func() bool { return has("late") })
	})
}

func TestCopyOfAFabricStopsAtTheReserve(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const reserve, documents = 64 << 20, 24
		p := testplanet.New(t, "fra")
		p.Define("syd")
		fra := caller{t, p.Node("fra")}
		fra.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"fra"}}`)
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		makeCollection(t, p.Fabric("fra", "_system"), "large") // that fabric is copied all the same
		for i := range documents {
			doc := fmt.Sprintf(`{"_key":"%d","pad":"%s"}`, i, strings.Repeat("x", 256<<10))
			fra.expect(202, "", "POST", "/_fabric/shop/_api/document/c", doc)
			fra.expect(202, "", "POST", "/_fabric/_system/_api/document/large", doc)
		}
		p.SetRoom("syd", reserve*5/4)
		p.Machine("syd").Config.Limits.DiskReserve = reserve
		p.Start("syd")
		syd := p.Node("syd")
		p.AwaitContact()
		fra.expect(200, "", "PUT", "/_api/database/locations/shop", `{"locations":["fra","syd"]}`)
		stopped := func() bool {
			return strings.Contains(strings.Join(syd.Health().Reasons, " "), "not copied any further")
		}
		p.Await("the end of the copy", stopped)
		makeCollection(t, p.Fabric("syd", "_system"), "c")
		if !has(t, p.Fabric("syd", "_system"), "large", fmt.Sprint(documents-1)) {
			t.Error("the copy of _system is incomplete")
		}

		p.SetRoom("syd", 1<<30)
		p.Fabric("syd", "shop")
		p.Await("a health without the copy", func() bool { return !stopped() })
	})
}

func TestMachinesKeepTheirReserves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2")
		createLocalCollection(p, "fra/a1")
		owner, low := p.Owner("fra"), uint64(p.Machine("fra/a1").Config.Limits.DiskReserve/2)
		p.Define("fra/a3")
		p.SetRoom("fra/a3", low)
		started, _ := p.StartInBackground("fra/a3")
		p.Await("the end of the copy", func() bool {
			return slices.ContainsFunc(p.Machine(owner).Running.Members().List(), func(s machine.Status) bool { return strings.Contains(s.Detail, "no room for a copy") })
		})
		p.SetRoom("fra/a3", testplanet.DiskBytes)
		p.Must(started())
		p.Await("three voters", func() bool {
			return !slices.ContainsFunc(p.Machine(owner).Running.Members().List(), func(s machine.Status) bool { return !s.Voter })
		})

		insert := func() error {
			_, err := p.Client(owner, "").Insert(p.Ctx(), "c", map[string]string{}, client.WriteOptions{})
			return err
		}
		for _, follower := range p.Peers(owner) {
			p.SetRoom(follower, low)
		}
		p.Await("the refusal", func() bool { return strings.Contains(fmt.Sprint(insert()), "free on other machines") })
		p.SetRoom("fra/a3", testplanet.DiskBytes)
		p.Await("a write while one machine lacks room", func() bool { return insert() == nil })
	})
}
