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

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/value"
)

// TestDiskFillsWhileJoining checks that a joining location does not hang when its disk fills up. The first start asks for a
// restart (ErrReopen), and the second reports that the copy is incomplete.
func TestDiskFillsWhileJoining(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 1, "fra", "syd")
		makeCollection(t, s.at("fra", "_system"), "c")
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
		if _, err := node.StartOnDisk(within(t), s.config("syd"), full); !errors.Is(err, node.ErrReopen) {
			t.Fatalf("joining on a disk that fills up: %v", err)
		}
		full.Plan(func(_ int64, op disk.Op) error {
			if op.Kind == "write" {
				return syscall.ENOSPC
			}
			return nil
		})
		if _, err := node.StartOnDisk(within(t), s.config("syd"), full); err == nil || errors.Is(err, node.ErrReopen) || !strings.Contains(err.Error(), "no complete copy") {
			t.Fatalf("joining on a full disk: %v", err)
		}
		s.start("syd") // there is room now
		s.at("syd", "_system")
	})
}

func TestRemovalsFreeADiskThatOwnDataHasFilled(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const capacity, reserve, api = 48 << 20, 16 << 20, "/_fabric/junk/_api/"
		s := newServed(t, 0, "fra")
		cfg := s.config("fra")
		cfg.Limits.DiskReserve, cfg.Limits.Memtable = reserve, 512<<10
		start := func() caller {
			n, err := node.StartOnDisk(within(t), cfg, disk.NewLimited(disk.Real(), cfg.Data, capacity))
			if err != nil {
				t.Fatal(err)
			}
			s.nodes["fra"] = n
			return caller{t, n}
		}
		c := start()
		c.expect(201, "", "POST", "/_api/database", `{"name":"junk"}`)
		junk := s.at("fra", "junk")
		makeCollection(t, junk, "t")
		c.expect(201, "", "POST", api+"cursor", `{"query":"FOR k IN ['a', 'b', 'c'] INSERT {_key: k} INTO t"}`)
		c.expect(201, "", "PUT", api+"files/t/a/f", "x")
		random, pad := rand.NewChaCha8([32]byte{}), make([]byte, 96<<10)
		insert := func() error {
			_, _ = random.Read(pad)
			doc := value.Object().With("pad", value.String(base64.StdEncoding.EncodeToString(pad)))
			_, err := junk.Commit(within(t), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "t", "", doc)}})
			return err
		}
		var err error
		for err == nil {
			err = insert()
		}
		if fabric.CodeOf(err) != fabric.ReadOnly || !c.to.Health().Ready {
			t.Fatalf("the reserve has not held: %v", err)
		}

		s.stop("fra")
		cfg.Limits.DiskReserve = capacity - disk.FolderBytes(cfg.Data) + 4<<20 // obsolete files have counted towards the refusal
		c = start()
		eventually(t, "the refusal", func() bool { return c.to.Health().ReadOnly != "" })
		c.expect(200, "", "DELETE", api+"files/t/a/f", "")
		c.expect(202, "", "DELETE", api+"document/t/a", "")
		c.expect(201, "", "POST", api+"cursor", `{"query":"REMOVE 'b' IN t"}`, "Idempotency-Key", "once")
		// A truncation is deferred, and so needs no room, only once the versions of the members are known.
		eventually(t, "the feature level", func() bool {
			f, err := c.to.Fabric("demo", "junk")
			return err == nil && f.FeatureLevel() != 0
		})
		c.expect(200, "", "PUT", api+"collection/t/truncate", "", "Idempotency-Key", "twice")
		eventually(t, "the space of the documents", func() bool {
			if free := capacity - disk.FolderBytes(cfg.Data); free < cfg.Limits.DiskReserve/8 {
				t.Fatalf("the truncation has left only %d bytes free", free)
			}
			return c.to.Health().ReadOnly == ""
		})
		c.expect(200, "", "DELETE", api+"collection/t", "")
		c.expect(200, "", "DELETE", "/_api/database/junk", "")
		eventually(t, "free space", func() bool { return c.to.Health().ReadOnly == "" && disk.FolderBytes(cfg.Data) < capacity/4 })
		makeCollection(t, s.at("fra", "_system"), "c")
	})
}

// shrinkingDisk reports a chosen amount of free space.
type shrinkingDisk struct {
	disk.FS
	free atomic.Uint64
}

func (d *shrinkingDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free.Load(), TotalBytes: 1 << 30}, nil
}

func TestReplicationLeavesHalfOfTheReserve(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const reserve = 1 << 20
		s, small := newServed(t, 1, "fra", "syd"), &shrinkingDisk{FS: disk.Real()}
		small.free.Store(1 << 30)
		cfg := s.config("syd")
		cfg.Limits.DiskReserve = reserve
		syd, err := node.StartOnDisk(within(t), cfg, small)
		if err != nil {
			t.Fatal(err)
		}
		s.nodes["syd"] = syd
		s.awaitContact()
		fra := caller{t, s.nodes["fra"]}
		fra.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"fra,syd"}}`)
		shop := s.at("syd", "shop")
		makeCollection(t, s.at("fra", "shop"), "c")
		has := func(key string) bool {
			_, found, _ := shop.Get(within(t), "c", key)
			return found
		}

		small.free.Store(reserve / 4)
		fra.expect(202, "", "POST", "document/c", `{"pad":"`+strings.Repeat("x", reserve/4)+`"}`)
		eventually(t, "the pause", func() bool { return strings.Contains(strings.Join(syd.Health().Reasons, " "), "reads here are stale") })
		fra.expect(202, "", "POST", "document/c", `{"_key":"late"}`)
		fra.expect(200, "", "POST", "/_fabric/_system/_api/collection", `{"name":"c"}`, "Selvedge-Durability", "2")
		if has("late") {
			t.Error("a write was applied within the last half of the reserve")
		}
		small.free.Store(1 << 30)
		eventually(t, "the delayed write", func() bool { return has("late") })
	})
}

func TestCopyOfAFabricStopsAtTheReserve(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const reserve, documents = 64 << 20, 24
		s, small := newServed(t, 1, "fra", "syd"), &shrinkingDisk{FS: disk.Real()}
		fra := caller{t, s.nodes["fra"]}
		fra.expect(201, "", "POST", "/_api/database", `{"name":"shop","options":{"dcList":"fra"}}`)
		makeCollection(t, s.at("fra", "shop"), "c")
		makeCollection(t, s.at("fra", "_system"), "large") // that fabric is copied all the same
		for i := range documents {
			doc := fmt.Sprintf(`{"_key":"%d","pad":"%s"}`, i, strings.Repeat("x", 256<<10))
			fra.expect(202, "", "POST", "/_fabric/shop/_api/document/c", doc)
			fra.expect(202, "", "POST", "/_fabric/_system/_api/document/large", doc)
		}
		small.free.Store(reserve * 5 / 4)
		cfg := s.config("syd")
		cfg.Limits.DiskReserve = reserve
		syd, err := node.StartOnDisk(within(t), cfg, small)
		if err != nil {
			t.Fatal(err)
		}
		s.nodes["syd"] = syd
		s.awaitContact()
		fra.expect(200, "", "PUT", "/_api/database/locations/shop", `{"locations":["fra","syd"]}`)
		stopped := func() bool {
			return strings.Contains(strings.Join(syd.Health().Reasons, " "), "not copied any further")
		}
		eventually(t, "the end of the copy", stopped)
		makeCollection(t, s.at("syd", "_system"), "c")
		if !has(t, s.at("syd", "_system"), "large", fmt.Sprint(documents-1)) {
			t.Error("the copy of _system is incomplete")
		}

		small.free.Store(1 << 30)
		s.at("syd", "shop")
		eventually(t, "a health without the copy", func() bool { return !stopped() })
	})
}

func TestMachinesKeepTheirReserves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1)
		g.createCollection(0)
		owner, low := g.awaitOwner(0, 1), uint64(g.configs[0].Limits.DiskReserve/2)
		g.freeBytes[2].Store(low)
		started := make(chan error, 1)
		go func() { started <- g.tryStart(2) }()
		eventually(t, "the end of the copy", func() bool {
			return slices.ContainsFunc(g.machines[owner].Members().List(), func(s machine.Status) bool { return strings.Contains(s.Detail, "no room for a copy") })
		})
		g.freeBytes[2].Store(0)
		g.must(<-started)
		eventually(t, "three voters", func() bool {
			return !slices.ContainsFunc(g.machines[owner].Members().List(), func(s machine.Status) bool { return !s.Voter })
		})

		insert := func() error {
			_, err := g.client(owner).Insert(within(t), "c", map[string]string{}, client.WriteOptions{})
			return err
		}
		g.freeBytes[1-owner].Store(low)
		g.freeBytes[2].Store(low)
		eventually(t, "the refusal", func() bool { return strings.Contains(fmt.Sprint(insert()), "free on other machines") })
		g.freeBytes[2].Store(0)
		eventually(t, "a write while one machine lacks room", func() bool { return insert() == nil })
	})
}
