package node_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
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
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Encryption, c.RootPassword = encryption, "configured" }
		first := &p.Define("fra/a1").Config
		membership := first.Machine
		first.Machine = node.MachineConfig{} // a location of one machine
		p.Start("fra/a1")
		createLocalCollection(p, "fra/a1")
		insertText(p, "fra/a1", secret)
		p.Stop("fra/a1")
		first.Machine = membership
		p.Define("fra/a2")
		p.Define("fra/a3")
		fourth := &p.Define("fra/a4").Config
		fourth.Data = first.Data
		wantMisconfigured(t, p.TryStart("fra/a4"), "has data of its own")
		p.Start("fra/a1")
		p.Start("fra/a2")
		p.Start("fra/a3")
		insertText(p, "fra/a2", secret+strings.Repeat(".", 1<<20))
		p.Must(p.Client("fra/a2", "").SetPassword(p.Ctx(), "root", "changed"))
		p.MakeOwner("fra/a3")
		wantCount(p, "fra/a1", 2)
		_, err := p.Client("fra/a1", "").Login(p.Ctx(), "demo", "root", "changed")
		p.Must(err)

		fourth.Data, fourth.Machine.Name = t.TempDir(), "a2"
		wantMisconfigured(t, p.TryStart("fra/a4"), "machine a2 is running at")
		members := p.Machine("fra/a3").Running.Members()
		p.Must(members.Remove(p.Ctx(), "a2"))
		p.Await("the removed machine is not ready", func() bool { return !p.Ready("fra/a2") })
		insertText(p, "fra/a2", "passed on")
		p.Must(members.Add(p.Ctx(), p.Machine("fra/a2").Config.Machine.Listen))
		p.Await("it is back", func() bool { return p.Ready("fra/a2") && members.List()[1].Voter })
		p.Stop("fra/a1")
		for name, want := range map[string]string{"a2": "no majority", "a3": "drain it first", "x": "no such machine"} {
			if err := members.Remove(p.Ctx(), name); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("removing %s: %v", name, err)
			}
		}
		p.Must(errors.Join(members.Remove(p.Ctx(), "a1"), members.Remove(p.Ctx(), "a2")))
		p.Stop("fra/a2")
		insertText(p, "fra/a3", "alone")
		p.Stop("fra/a3")
		p.Must(filepath.WalkDir(p.Folder, func(file string, _ fs.DirEntry, err error) error {
			if data, _ := os.ReadFile(file); bytes.Contains(data, []byte(secret)) {
				t.Errorf("%s is not encrypted", file)
			}
			return err
		}))

		first.Machine = node.MachineConfig{}
		wantMisconfigured(t, p.TryStart("fra/a1"), "belongs to a location of several machines")
		first.Data = t.TempDir()
		p.Must(os.MkdirAll(filepath.Join(p.Machine("fra/a3").Config.Data, "spool"), 0o700))
		p.Must(node.Restore(p.Ctx(), p.Machine("fra/a3").Config.Data, first.Data, true, encryption))
		p.Start("fra/a1")
		wantCount(p, "fra/a1", 4)
	})
}

func TestMachinesRestartWithoutAFailedRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2", "fra/a3")
		createLocalCollection(p, "fra/a2")
		var written atomic.Int64
		// writeDuring keeps writing through the given machines while change runs.
		writeDuring := func(change func(), through ...string) {
			changing, changed := context.WithCancel(t.Context())
			var writers sync.WaitGroup
			defer writers.Wait()
			defer changed()
			for _, name := range through {
				c := p.Client(name, "")
				writers.Go(func() {
					for ; changing.Err() == nil; <-time.After(10 * time.Millisecond) {
						if _, err := c.Insert(t.Context(), "c", struct{}{}, client.WriteOptions{}); err != nil {
							t.Errorf("through machine %s: %v", name, err)
							return
						}
						written.Add(1)
					}
				})
			}
			change()
		}
		for _, m := range p.Find("") {
			writeDuring(func() { p.MakeOwner(m.Name) }, "fra/a1", "fra/a2", "fra/a3")
			writeDuring(func() { p.Restart(m.Name) }, p.Peers(m.Name)...)
		}
		wantCount(p, "fra/a1", max(written.Load(), 1))
	})
}

func TestStoppingMachineWaitsForAWriteOnItsWay(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		tapped := newTap(p)
		p.Add("fra/a1", "fra/a2", "fra/a3")
		owner := p.Owner("fra")
		sender := p.Peers(owner)[0]
		p.Must(p.Machine(owner).Running.Members().Drain(p.Ctx(), p.Machine(sender).Config.Machine.Name)) // it forwards everything, and does not take over
		createLocalCollection(p, sender)                                                                 // leaves an idle connection to the owner

		const padding = 1000          // makes the request's header larger than a poll
		const tlsApplicationData = 23 // the first byte of a record that is no handshake
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopOwner := p.Machine(owner).Running.Close
		tapped.beforeWrite.Store(new(func(from string, data []byte) {
			if from == sender && data[0] == tlsApplicationData && len(data) > padding && tapped.beforeWrite.Swap(nil) != nil {
				stopping.Go(func() { _ = stopOwner(context.Background()) })
				<-time.After(time.Second) // a machine that does not wait has stopped by then
			}
		}))
		if status, text := sendTo(p, sender, rootAuth, "POST", "/_api/document/c?padding="+strings.Repeat("x", padding), "{}"); status >= http.StatusMultipleChoices {
			t.Fatalf("%d %s", status, text)
		}
		if tapped.beforeWrite.Load() != nil {
			t.Fatal("the write was not delayed")
		}
		wantCount(p, sender, 1)
	})
}

func TestRemovedMachineGivesItsFabricsBackFirst(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2", "fra/a3")
		createFabric(p, "shop")
		owner := p.Owner("fra")
		delegate, other := p.Peers(owner)[0], p.Peers(owner)[1]
		moveFabric(p, "shop", delegate)
		defer keepWriting(t, p.Client(owner, "shop"), p.Client(other, "shop"))()
		p.Must(client.Machines{Client: p.Client(delegate, "")}.Remove(p.Ctx(), p.Machine(delegate).Config.Machine.Name))
		if machineOf(p, "shop", owner) == "" {
			t.Error("no remaining machine runs the fabric")
		}
		p.Stop(delegate)
	})
}

func TestPartitionedLeaderServesNoStaleData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2", "fra/a3")
		createLocalCollection(p, "fra/a1")
		old := p.Owner("fra")
		heal := p.Network.Drop(old, "")
		<-time.After(300 * time.Millisecond) // the leader's lease has expired, long before Raft notices the partition
		short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if p.Client(old, "").Ready(short) == nil { // not a read, which could also block on a commit that the partition has stalled
			t.Error("an owner answers without a lease")
		}
		if _, err := p.Client(old, "").Insert(p.Ctx(), "c", struct{}{}, client.WriteOptions{}); err == nil {
			t.Fatal("a minority has acknowledged a write")
		}
		insertText(p, p.Owner(p.Peers(old)...), "by the majority")
		wantNoAnswer(p, p.Client(old, ""))
		if p.Ready(old) {
			t.Error("the machine that is cut off is ready")
		}
		heal()
		p.MakeOwner(old)
		wantCount(p, old, 1)
	})
}

// Leadership moves to the machine whose clock is right. When the location leaves the cluster, all of its machines stop.
func TestMachinesAvoidWrongClocksAndLeaveTogether(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "syd", "fra/a1", "fra/a2", "fra/a3")
		old := p.Owner("fra")
		wrong, right := p.Peers(old)[0], p.Peers(old)[1]
		p.SetClock(wrong, time.Hour)
		p.Await("the follower notices its clock", func() bool {
			return slices.ContainsFunc(p.Machine(old).Running.Members().List(), func(s machine.Status) bool { return "fra/"+s.Name == wrong && s.Detail == "its clock is wrong" })
		})
		p.SetClock(old, time.Hour)
		createLocalCollection(p, p.Owner(right))

		p.Await("the location leaves", func() bool {
			return p.Client(wrong, "").Leave(p.Ctx()) == nil || len(p.Machine(right).Running.Failed()) > 0
		})
		for _, m := range p.Find("fra") {
			if err := ends(t, m.Name, m.Running.Failed()); !errors.Is(err, node.ErrLeft) {
				t.Errorf("%s: %v", m.Name, err)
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
		p := testplanet.New(t, "fra/a1", "fra/a2", "fra/a3")
		createLocalCollection(p, "fra/a1")
		data := p.Machine("fra/a1").Config.Data
		awaitQuarantined := func(want int) {
			p.Await("the damaged files are set aside", func() bool {
				folders, _ := os.ReadDir(filepath.Join(data, machine.DamagedFolder))
				return len(folders) == want
			})
		}
		for i, fault := range []func(){
			func() { // the first machine, which lists no others, loses its disk
				p.Must(os.RemoveAll(data))
				p.Start("fra/a1")
			},
			func() {
				p.Start("fra/a1")
				p.MakeOwner("fra/a1")
				p.Must(os.WriteFile(data+".full", nil, 0o600))
				wantCount(p, p.Owner("fra/a2", "fra/a3"), 2)
				p.Must(os.Remove(data + ".full"))
			},
			func() {
				flipBits(t, filepath.Join(data, "*.sst"))
				p.Start("fra/a1")
				awaitQuarantined(1)
			},
			func() {
				flipBits(t, filepath.Join(data, machine.LogFolder, "MANIFEST-*"))
				p.Start("fra/a1")
				awaitQuarantined(2)
			},
			func() {
				p.Machine("fra/a1").Config.Machine.Listen = p.Network.Address()
				p.Start("fra/a1")
			},
		} {
			t.Log("fault", i)
			p.Stop("fra/a1")
			insertText(p, p.Owner("fra/a2", "fra/a3"), "while it is away")
			fault()
			p.MakeOwner("fra/a1")
			wantCount(p, "fra/a1", int64(i+1))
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
