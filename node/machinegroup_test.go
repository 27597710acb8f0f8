package node_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/machine"
)

// machineGroup is one location of up to four machines, named a to d. Its Raft leader is called the owner.
type machineGroup struct {
	t           testing.TB
	configs     [4]node.Config
	machines    [4]*node.Machine
	clockSkewMs [4]atomic.Int64                                // how far each machine's wall clock is ahead
	freeBytes   [4]atomic.Uint64                               // what each machine's disk reports; 0 for the truth
	replyBytes  atomic.Int64                                   // bytes that machines have received on connections that they dialled
	isolated    atomic.Pointer[string]                         // the address of a machine that is cut off from the others
	beforeWrite atomic.Pointer[func(from string, data []byte)] // runs before a machine writes to a connection that it dialled
}

func newMachineGroup(t testing.TB, change func(*node.Config)) *machineGroup {
	g, dir, port := &machineGroup{t: t}, t.TempDir(), testnet.Ports(t, 12)
	for i := range g.configs {
		c, name := node.DefaultConfig(), string(rune('a'+i))
		c.Location.Name, c.Data, c.RootKey, c.Fixture = "fra", filepath.Join(dir, name), key, testplanet.Fixture(t)
		c.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
		c.HTTP.Listen, c.Mesh = address(port+4+i), node.MeshConfig{Listen: address(port + 8 + i), Key: "a-key-for-all-of-them", Create: true}
		c.Limits.Memtable = 4 << 20
		c.Machine = node.MachineConfig{Name: name, Listen: address(port + i), Timeout: 2 * time.Second} // a busy test machine must cause no election
		if i > 0 {
			c.Machine.Join = []string{address(port), address(port + 1), address(port + 2)}
		}
		if change != nil {
			change(&c)
		}
		g.configs[i] = c
	}
	t.Cleanup(func() { g.stop(0, 1, 2, 3) })
	return g
}

// diskFullMarker returns the path of a file whose existence makes the disk of machine i appear full.
func (g *machineGroup) diskFullMarker(i int) string { return g.configs[i].Data + ".full" }

func (g *machineGroup) tryStart(i int) (err error) {
	e := testnet.Env(g.t, "fra")
	e.Clock = steppedClock{e.Clock, &g.clockSkewMs[i]}
	e.Net = isolatingNet{e.Net, g, g.configs[i].Machine.Listen}
	g.machines[i], err = node.StartMachineOn(within(g.t), g.configs[i], e, disk.NewFull(reportingDisk{disk.NewDeaf(disk.Real()), &g.freeBytes[i]}, g.diskFullMarker(i)))
	return err
}

func (g *machineGroup) inParallel(machines []int, do func(int) error) {
	g.t.Helper()
	var work sync.WaitGroup
	var errs [4]error
	for _, i := range machines {
		work.Go(func() { errs[i] = do(i) })
	}
	work.Wait()
	g.must(errors.Join(errs[:]...))
}

func (g *machineGroup) start(machines ...int) {
	g.t.Helper()
	g.inParallel(machines, g.tryStart)
}

func (g *machineGroup) stop(machines ...int) {
	g.t.Helper()
	g.inParallel(machines, func(i int) error {
		m := g.machines[i]
		if g.machines[i] = nil; m == nil {
			return nil
		}
		return m.Close(context.Background())
	})
}

func (g *machineGroup) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// state returns the state that machine i reports for itself, or "" if it is stopped.
func (g *machineGroup) state(i int) string {
	if g.machines[i] == nil {
		return ""
	}
	list := g.machines[i].Members().List()
	if own := slices.IndexFunc(list, func(s machine.Status) bool { return s.Name == g.configs[i].Machine.Name }); own >= 0 {
		return list[own].State
	}
	return ""
}

// awaitOwner waits until one of the given machines is the owner and is ready, and returns its index.
func (g *machineGroup) awaitOwner(among ...int) int {
	g.t.Helper()
	at := -1
	eventually(g.t, "a machine owns the location", func() bool {
		at = slices.IndexFunc(among, func(i int) bool { return g.state(i) == machine.StateOwner && g.ready(i) })
		return at >= 0
	})
	return among[at]
}

// makeOwner makes machine i, one of the first three, the owner, so that requests are served from its copy.
func (g *machineGroup) makeOwner(i int) {
	g.t.Helper()
	eventually(g.t, "the next owner is ready", func() bool { return g.ready(i) })
	others := []int{(i + 1) % 3, (i + 2) % 3}
	for _, other := range others {
		eventually(g.t, "a machine is drained", func() bool {
			return g.machines[g.awaitOwner(0, 1, 2)].Members().Drain(within(g.t), g.configs[other].Machine.Name) == nil
		})
	}
	members := g.machines[g.awaitOwner(i)].Members()
	for _, other := range others {
		g.must(members.Add(within(g.t), g.configs[other].Machine.Name))
	}
}

// client returns a client of machine i. It retries no request, and sends no session token that could hide a stale read.
func (g *machineGroup) client(i int) *client.Client {
	c, err := client.New(client.Config{URL: "http://" + g.configs[i].HTTP.Listen, APIKey: key, Retries: -1, Sessionless: true})
	g.must(err)
	g.t.Cleanup(c.CloseIdle)
	return c
}

func (g *machineGroup) ready(i int) bool {
	c := g.client(i)
	defer c.CloseIdle()
	return c.Ready(within(g.t)) == nil
}

// createCollection makes the collection c. It is local, so no other location could repair it.
func (g *machineGroup) createCollection(i int) {
	g.t.Helper()
	_, err := g.client(i).CreateCollection(within(g.t), client.CollectionSpec{Name: "c", Local: true})
	g.must(err)
}

func (g *machineGroup) insert(i int, text string) {
	g.t.Helper()
	_, err := g.client(i).Insert(within(g.t), "c", map[string]string{"text": text}, client.WriteOptions{})
	g.must(err)
}

func (g *machineGroup) wantCount(i int, want int64) {
	g.t.Helper()
	var lengths []int
	err := g.client(i).QueryAll(within(g.t), client.Query{Text: "FOR d IN c RETURN LENGTH(d.text)"}, &lengths)
	if err != nil || int64(len(lengths)) != want {
		g.t.Fatalf("%d documents, want %d: %v", len(lengths), want, err)
	}
}

func (g *machineGroup) wantNoAnswer(c *client.Client) {
	g.t.Helper()
	short, cancel := context.WithTimeout(g.t.Context(), 200*time.Millisecond)
	defer cancel()
	if n, err := c.Count(short, "c"); err == nil {
		g.t.Errorf("a machine that is cut off serves %d documents", n)
	}
}

type reportingDisk struct {
	disk.FS
	free *atomic.Uint64
}

func (d reportingDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := d.FS.GetDiskUsage(path)
	if free := d.free.Load(); free > 0 {
		usage.AvailBytes = free
	}
	return usage, err
}

type steppedClock struct {
	env.Clock
	ahead *atomic.Int64
}

func (c steppedClock) WallMs() int64 { return c.Clock.WallMs() + c.ahead.Load() }

// isolatingNet drops what is sent to or from the isolated machine, without telling the sender.
type isolatingNet struct {
	env.Net
	group *machineGroup
	from  string
}

func (n isolatingNet) Dial(ctx context.Context, network, to string) (net.Conn, error) {
	conn, err := n.Net.Dial(ctx, network, to)
	if err != nil {
		return nil, err
	}
	return isolatingConn{conn, n, to}, nil
}

type isolatingConn struct {
	net.Conn
	net isolatingNet
	to  string
}

func (c isolatingConn) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	c.net.group.replyBytes.Add(int64(n))
	return n, err
}

func (c isolatingConn) Write(data []byte) (int, error) {
	if hook := c.net.group.beforeWrite.Load(); hook != nil {
		(*hook)(c.net.from, data)
	}
	if cut := c.net.group.isolated.Load(); cut != nil && (*cut == c.to || *cut == c.net.from) {
		return len(data), nil
	}
	return c.Conn.Write(data)
}
