package node_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/machine"
)

func wantMisconfigured(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, node.ErrConfiguration) || !strings.Contains(err.Error(), text) {
		t.Fatalf("want an error of the configuration about %q: %v", text, err)
	}
}

func TestMachinesGrowAndShrinkALocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const secret = "a text that no file may show"
		encryption := node.EncryptionConfig{Key: node.NewEncryptionKey()}
		g := newMachineGroup(t, func(c *node.Config) { c.Encryption, c.RootPassword = encryption, "configured" })
		singleConfig := g.configs[0]
		singleConfig.Machine = node.MachineConfig{}
		single, err := node.Start(within(t), singleConfig)
		g.must(err)
		g.createCollection(0)
		g.insert(0, secret)
		g.must(single.Close(within(t)))

		g.configs[3].Data = singleConfig.Data
		wantMisconfigured(t, g.tryStart(3), "has data of its own")
		g.start(0, 1, 2)
		g.insert(1, secret+strings.Repeat(".", 1<<20))
		g.must(g.client(1).SetPassword(within(t), "root", "changed"))
		g.makeOwner(2)
		g.wantCount(0, 2)
		_, err = g.client(0).Login(within(t), "demo", "root", "changed")
		g.must(err)

		g.configs[3].Data, g.configs[3].Machine.Name = t.TempDir(), "b"
		wantMisconfigured(t, g.tryStart(3), "machine b is running at")
		members := g.machines[2].Members()
		g.must(members.Remove(within(t), "b"))
		eventually(t, "the removed machine is not ready", func() bool { return !g.ready(1) })
		g.insert(1, "passed on")
		g.must(members.Add(within(t), g.configs[1].Machine.Listen))
		eventually(t, "it is back", func() bool { return g.ready(1) && members.List()[1].Voter })
		g.stop(0)
		for name, want := range map[string]string{"b": "no majority", "c": "drain it first", "x": "no such machine"} {
			if err := members.Remove(within(t), name); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("removing %s: %v", name, err)
			}
		}
		g.must(errors.Join(members.Remove(within(t), "a"), members.Remove(within(t), "b")))
		g.stop(1)
		g.insert(2, "alone")
		g.stop(2)
		g.must(filepath.WalkDir(filepath.Dir(singleConfig.Data), func(file string, _ fs.DirEntry, err error) error {
			if data, _ := os.ReadFile(file); bytes.Contains(data, []byte(secret)) {
				t.Errorf("%s is not encrypted", file)
			}
			return err
		}))

		_, err = node.Start(within(t), singleConfig)
		wantMisconfigured(t, err, "belongs to a location of several machines")
		singleConfig.Data = t.TempDir()
		g.must(os.MkdirAll(filepath.Join(g.configs[2].Data, "spool"), 0o700))
		g.must(node.Restore(within(t), g.configs[2].Data, singleConfig.Data, true, encryption))
		single, err = node.Start(within(t), singleConfig)
		g.must(err)
		defer single.Close(within(t))
		g.wantCount(0, 4)
	})
}

func TestMachinesRestartWithoutAFailedRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		g.createCollection(1)
		var written atomic.Int64
		// writeDuring keeps writing through the given machines while change runs.
		writeDuring := func(change func(), through ...int) {
			changing, changed := context.WithCancel(t.Context())
			var writers sync.WaitGroup
			defer writers.Wait()
			defer changed()
			for _, i := range through {
				c := g.client(i)
				writers.Go(func() {
					for ; changing.Err() == nil; <-time.After(10 * time.Millisecond) {
						if _, err := c.Insert(t.Context(), "c", struct{}{}, client.WriteOptions{}); err != nil {
							t.Errorf("through machine %d: %v", i, err)
							return
						}
						written.Add(1)
					}
				})
			}
			change()
		}
		for i := range 3 {
			writeDuring(func() { g.makeOwner(i) }, 0, 1, 2)
			writeDuring(func() { g.stop(i); g.start(i) }, (i+1)%3, (i+2)%3)
		}
		g.wantCount(0, max(written.Load(), 1))
	})
}

func TestStoppingMachineWaitsForAWriteOnItsWay(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		owner := g.awaitOwner(0, 1, 2)
		sender := (owner + 1) % 3
		g.must(g.machines[owner].Members().Drain(within(t), g.configs[sender].Machine.Name)) // it forwards everything, and does not take over
		g.createCollection(sender)                                                           // leaves an idle connection to the owner

		const padding = 1000          // makes the request's header larger than a poll
		const tlsApplicationData = 23 // the first byte of a record that is no handshake
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopOwner := g.machines[owner].Close
		g.beforeWrite.Store(new(func(from string, data []byte) {
			if from == g.configs[sender].Machine.Listen && data[0] == tlsApplicationData && len(data) > padding && g.beforeWrite.Swap(nil) != nil {
				stopping.Go(func() { _ = stopOwner(context.Background()) })
				<-time.After(time.Second) // a machine that does not wait has stopped by then
			}
		}))
		if status, text := g.send(sender, rootAuth, "POST", "/_api/document/c?padding="+strings.Repeat("x", padding), "{}"); status >= http.StatusMultipleChoices {
			t.Fatalf("%d %s", status, text)
		}
		if g.beforeWrite.Load() != nil {
			t.Fatal("the write was not delayed")
		}
		g.wantCount(sender, 1)
	})
}

func TestRemovedMachineGivesItsFabricsBackFirst(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		g.createFabric("shop")
		owner := g.awaitOwner(0, 1, 2)
		delegate, other := (owner+1)%3, (owner+2)%3
		g.moveFabric("shop", delegate)
		defer keepWriting(t, g.client(owner).InFabric("shop"), g.client(other).InFabric("shop"))()
		g.must(client.Machines{Client: g.client(delegate)}.Remove(within(t), g.configs[delegate].Machine.Name))
		if at := g.machineOf("shop", owner); at < 0 {
			t.Error("no remaining machine runs the fabric")
		}
		g.stop(delegate)
	})
}

func TestPartitionedLeaderServesNoStaleData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		g.createCollection(0)
		old := g.awaitOwner(0, 1, 2)
		others := []int{(old + 1) % 3, (old + 2) % 3}
		g.isolated.Store(&g.configs[old].Machine.Listen)
		<-time.After(300 * time.Millisecond) // the leader's lease has expired, long before Raft notices the partition
		short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if g.client(old).Ready(short) == nil { // not a read, which could also block on a commit that the partition has stalled
			t.Error("an owner answers without a lease")
		}
		if _, err := g.client(old).Insert(within(t), "c", struct{}{}, client.WriteOptions{}); err == nil {
			t.Fatal("a minority has acknowledged a write")
		}
		g.insert(g.awaitOwner(others...), "by the majority")
		if g.wantNoAnswer(g.client(old)); g.ready(old) {
			t.Error("the machine that is cut off is ready")
		}
		g.isolated.Store(nil)
		g.makeOwner(old)
		g.wantCount(old, 1)
	})
}

// Leadership moves to the machine whose clock is right. When the location leaves the cluster, all of its machines stop.
func TestMachinesAvoidWrongClocksAndLeaveTogether(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 1, "syd")
		g := newMachineGroup(t, func(c *node.Config) { c.Mesh.Create, c.Mesh.Join = false, []string{s.config("syd").Mesh.Listen} })
		g.start(0, 1, 2)
		old := g.awaitOwner(0, 1, 2)
		wrong, right := (old+1)%3, (old+2)%3
		g.clockSkewMs[wrong].Store(time.Hour.Milliseconds())
		eventually(t, "the follower notices its clock", func() bool { return g.machines[old].Members().List()[wrong].Detail == "its clock is wrong" })
		g.clockSkewMs[old].Store(time.Hour.Milliseconds())
		g.createCollection(g.awaitOwner(right))

		eventually(t, "the location leaves", func() bool { return g.client(wrong).Leave(within(t)) == nil || len(g.machines[right].Failed()) > 0 })
		for i, m := range g.machines[:3] {
			eventually(t, "a machine ends", func() bool { return len(m.Failed()) > 0 })
			if err := <-m.Failed(); !errors.Is(err, node.ErrLeft) {
				t.Errorf("machine %d: %v", i, err)
			}
		}
	})
}

func flipBits(t *testing.T, pattern string) {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err == nil {
			data[20] ^= 0x10
			err = os.WriteFile(file, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestMachineRecoversFromItsDisk(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		g.start(0, 1, 2)
		g.createCollection(0)
		data := g.configs[0].Data
		awaitQuarantined := func(want int) {
			eventually(t, "the damaged files are set aside", func() bool {
				folders, _ := os.ReadDir(filepath.Join(data, machine.DamagedFolder))
				return len(folders) == want
			})
		}
		for i, fault := range []func(){
			func() { // the first machine, which lists no others, loses its disk
				g.must(os.RemoveAll(data))
				g.start(0)
			},
			func() {
				g.start(0)
				g.makeOwner(0)
				g.must(os.WriteFile(g.diskFullMarker(0), nil, 0o600))
				g.wantCount(g.awaitOwner(1, 2), 2)
				g.must(os.Remove(g.diskFullMarker(0)))
			},
			func() {
				flipBits(t, filepath.Join(data, "*.sst"))
				g.start(0)
				awaitQuarantined(1)
			},
			func() {
				flipBits(t, filepath.Join(data, machine.LogFolder, "MANIFEST-*"))
				g.start(0)
				awaitQuarantined(2)
			},
			func() {
				g.configs[0].Machine.Listen = g.configs[3].Machine.Listen
				g.start(0)
			},
		} {
			t.Log("fault", i)
			g.stop(0)
			g.insert(g.awaitOwner(1, 2), "while it is away")
			fault()
			g.makeOwner(0)
			g.wantCount(0, int64(i+1))
		}
	})
}

func TestMachineConfigIsChecked(t *testing.T) {
	t.Parallel()
	const base = "location: {name: fra}\ndata: d\nmesh: {create: true, key: 0123456789abcdef}\nmachine: "
	for section, want := range map[string]string{
		`{listen: "10.0.0.1:8600"}`:                        "machine.name: missing",
		`{name: a}`:                                        "machine.listen",
		`{name: a/b, listen: "10.0.0.1:8600"}`:             "machine.name",
		`{name: a, listen: "0.0.0.0:8600"}`:                "machine.advertise",
		`{name: a, listen: "10.0.0.1:8600", join: [b]}`:    "machine.join",
		`{name: a, listen: "10.0.0.1:8600", timeout: 1ms}`: "machine.timeout",
	} {
		if _, err := node.LoadConfig([]byte(base+section), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", section, err)
		}
	}
}
