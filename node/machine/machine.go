// Package machine lets a location (one site) run on several machines, so that it can survive the loss of one.
//
// The machines form a Raft group, which replicates the location's whole key-value store to each of them (package replicated). The
// leader is called the owner. It runs the database server (Location) exactly as a single machine would, so to other locations a
// failover looks like a restart. The followers answer simple reads, run any fabrics (databases) that the owner delegates to them,
// and proxy all other requests. While there is no owner, they keep requests waiting.
//
//	state.go       what the parts of a machine share
//	link.go        connections between machines
//	conn.go        accepting, queueing and splicing connections
//	control.go     what machines ask each other
//	peer.go        the client for another machine
//	peers.go       what this machine knows of the others
//	stores.go      the data store and the Raft log store, and their corruption
//	join.go        bootstrapping or joining the group, and copying the store
//	lifecycle.go   following the log, and recovery from failures
//	owning.go      running the location, and handing it over
//	following.go   running the services of a follower
//	upkeep.go      periodic checks, and trimming the log
//	membership.go  adding, promoting, draining and removing machines
//	purge.go       removing erased data from the files of every machine
//	clients.go     the servers for clients, and whether this machine is ready for them
//	transport.go   this machine as package dispatch sees it
//	commands.go    commands between machines
//	tunnels.go     clients' connections between machines
//	sets.go        the machines of the location's other replica sets
//	goaway.go      telling the others to stop forwarding to this machine
//	meshnet.go     routing connections of other locations to the owner
package machine

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// Config describes a machine.
type Config struct {
	Name    string
	Address string        // at which the other machines reach this one
	Join    []string      // addresses of other machines; without any, a new machine bootstraps the group
	Timeout time.Duration // how long the owner may be silent before another machine takes over
	About   About
	// SetAddresses returns the known addresses of the machines of another replica set.
	SetAddresses func(set string) []string
	// MaxClockOffset is how far this machine's clock may be from the owner's.
	MaxClockOffset time.Duration
	// FatalErrors lists the errors of the Location after which no other machine should take over: they stop all machines.
	FatalErrors []FatalError

	Data        string // the data folder
	DiskReserve int64  // with less free space the machine avoids being the owner
	FS          disk.FS
	Env         env.Env
	Log         *slog.Logger
	Identity    *mesh.Identity
	// Protocols makes the gateways besides HTTP. They must pass CheckProtocols.
	Protocols func(*dispatch.Dispatcher) ([]listen.Protocol, error)
	// Fronts makes the servers for this machine's clients, and for the requests that other machines proxy to it.
	Fronts    func(d *dispatch.Dispatcher, notReady func() string, protocols []listen.Protocol) (direct, forwarded Front)
	Listeners Listeners
	Host      Host

	// WrapTransport is nil outside of tests.
	WrapTransport func(dispatch.Transport) dispatch.Transport
}

// About is what a machine tells the others about itself.
type About struct {
	Version string   `json:"version"`
	Level   uint32   `json:"level"`         // which features its software supports; see package feature
	Mesh    []string `json:"mesh"`          // addresses at which other locations may reach it
	Set     string   `json:"set,omitempty"` // its replica set; empty for the first
}

// Listeners are the ports of a machine. The machine closes them when it stops.
type Listeners struct {
	Machines net.Listener // for the other machines of this location
	Mesh     net.Listener // for other locations
	Clients  []net.Listener
}

func (l Listeners) close() error {
	err := errors.Join(l.Machines.Close(), l.Mesh.Close())
	for _, port := range l.Clients {
		err = errors.Join(err, port.Close())
	}
	return err
}

// Host opens the stores and starts the services that a machine runs. Package node implements it.
type Host interface {
	// OpenStore and OpenLog open the location's store and that of the Raft log. They call failed on any later failure or damage.
	OpenStore(failed func(error)) (*pebble.DB, error)
	OpenLog(folder string, failed func(error)) (*pebble.DB, error)
	// IsStoreFile reports whether a file of the data folder belongs to the store, or needs the store's encryption keys.
	IsStoreFile(name string) bool
	// PurgeFiles removes erased personal data from the files beside the store.
	PurgeFiles(*pebble.DB, PurgeRequest) error
	// Maintain does the background maintenance that every copy of the store needs, until the context ends.
	Maintain(ctx context.Context, store *pebble.DB)
	// StartLocation starts the database server on the owner, and returns when it accepts requests.
	StartLocation(context.Context, Ownership) (Location, error)
	// StartDelay says what StartLocation is waiting for, or returns "".
	StartDelay() string
	// StartFollower returns when the follower answers reads.
	StartFollower(context.Context, FollowerConfig) (Follower, error)
	// Intercept is called for each write batch that reaches the store, so that the host can observe it. It calls apply to write it.
	Intercept(batch iter.Seq[kv.Operation], apply func() error) error
	// Restartable reports whether a location that ended with this error should be started again.
	Restartable(error) bool
}

// Ownership holds the resources with which the owner runs the location.
type Ownership struct {
	Machine *Machine
	Store   *replicated.Owner
	Mesh    env.Net // to and from other locations
	// ClockChecked is true if this machine's clock recently agreed with that of the previous owner, which reported ClockTrusted.
	ClockChecked bool
	// Takeover tells a failover from a cold start. It is true if Start has returned on this machine, or on another that is reachable.
	Takeover bool
}

// Location is the database server that the owner runs on the replicated store.
type Location interface {
	Backend() *dispatch.Backend
	// ClockTrusted reports whether the location's checks of its wall clock find nothing wrong.
	ClockTrusted() bool
	// RecordRemoval durably stores the id of a machine that is about to be removed; see RemovedNames.
	RecordRemoval(id string) error
	// ServeFollower serves a follower's connection, and returns when it has ended.
	ServeFollower(*rpc.Conn)
	// ServeSet does the same for the owner of another replica set.
	ServeSet(*rpc.Conn)
	Failed() <-chan error
	Close(context.Context) error
}

// ErrConfiguration marks failures that need another configuration or data folder.
var ErrConfiguration = errors.New("machine")

// Machine is one running machine.
type Machine struct {
	cfg     *Config
	state   *state
	link    *link
	peers   *peers
	sets    *Sets
	members *Membership
	clients *clientPorts
	control *http.Server

	stop    context.CancelFunc
	work    sync.WaitGroup
	failed  chan error
	closing sync.Once

	dispatcher   *dispatch.Dispatcher
	commandConns atomic.Int32 // those that other machines have open to this one
}

// Start starts a machine, and returns when it has a copy of the store and can answer or proxy clients' requests.
func Start(ctx context.Context, cfg Config) (*Machine, error) {
	m := &Machine{cfg: &cfg, state: newState(&cfg), failed: make(chan error, 1)}
	var running context.Context
	running, m.stop = context.WithCancel(context.Background())
	m.link = newLink(m.cfg, m.state)
	m.peers = newPeers(running, m.cfg, m.state, m.link)
	m.sets = &Sets{own: m.peers, byName: map[string]*peers{}}
	m.members = &Membership{cfg: m.cfg, state: m.state, peers: m.peers}
	m.dispatcher = dispatch.New(m.transport(), cfg.Log)
	protocols, err := cfg.Protocols(m.dispatcher)
	if err != nil {
		m.stop()
		return nil, errors.Join(err, cfg.Listeners.close())
	}
	for _, p := range protocols {
		m.acceptTunnels(running, p)
	}
	m.clients = newClientPorts(m, protocols)
	m.serve(running)
	life := &lifecycle{machine: m, cfg: m.cfg, state: m.state, peers: m.peers}
	m.work.Go(func() { m.fail(life.run(running)) })
	for m.clients.notReadyReason() != "" {
		select {
		case err := <-m.failed:
			return nil, errors.Join(err, m.Close(ctx))
		case <-ctx.Done():
			return nil, errors.Join(ctx.Err(), m.Close(ctx))
		default:
			m.state.awaitChange(ctx, m.state.load(), recheckInterval)
		}
	}
	m.state.update(func(v *view) { v.started = true })
	return m, nil
}

// serve starts accepting on all ports. Several protocols share the port between machines; m.link.listen returns a listener for one.
func (m *Machine) serve(ctx context.Context) {
	ports := m.cfg.Listeners
	calls, forwarded := m.link.listen(controlStream), m.link.listen(httpStream)
	m.control = &http.Server{Handler: controlHandler(m.cfg, m.state, m.members, m.sets, m.fail), ErrorLog: slog.NewLogLogger(m.cfg.Log.Handler(), slog.LevelDebug)}
	m.work.Go(func() { _ = m.control.Serve(calls) }) // it fails only when it is closed
	m.work.Go(func() { m.fail(m.clients.forwarded.Serve(forwarded)) })
	for _, port := range ports.Clients {
		m.work.Go(func() { m.fail(m.clients.direct.Serve(port)) })
	}
	locations := meshRouter{m.state, m.peers}
	for port, handle := range map[net.Listener]func(context.Context, net.Conn){
		ports.Machines:               m.link.accept,
		ports.Mesh:                   locations.route,
		m.link.listen(meshStream):    locations.deliver,
		m.link.listen(commandStream): m.serveCommands,
		m.link.listen(followStream):  m.serveFollower,
		m.link.listen(setStream):     m.serveSet,
	} {
		m.work.Go(func() { acceptAll(ctx, m.cfg.Env.Clock, port, handle) })
	}
}

func (m *Machine) fail(err error) {
	if err == nil {
		return
	}
	select {
	case m.failed <- err:
	default:
	}
}

// Failed gives the error after which the machine cannot go on.
func (m *Machine) Failed() <-chan error { return m.failed }

// Dispatcher routes the requests of this machine.
func (m *Machine) Dispatcher() *dispatch.Dispatcher { return m.dispatcher }

// Members manages the machines of the location.
func (m *Machine) Members() *Membership { return m.members }

// handoverTimeout is how long a stopping machine waits for the leadership transfer, and then again for its proxied requests.
// Requests that were forwarded to a removed machine get as long.
func (c *Config) handoverTimeout() time.Duration { return max(2*time.Second, c.silenceTimeout()) }

// Close transfers the leadership if this machine has it, drains the requests in flight, and stops.
func (m *Machine) Close(ctx context.Context) error {
	m.closing.Do(func() {
		m.state.update(func(v *view) { v.stopping = true })
		m.finishRequests(ctx)
		_ = m.control.Close() // its listener cannot fail to close
		m.stop()
		m.work.Wait()
		m.sets.close()
		m.peers.close()
	})
	return nil
}

// finishRequests waits until a stopping machine has given up its services, and has answered or passed on its requests.
func (m *Machine) finishRequests(ctx context.Context) {
	goAwayCtx, cancelGoAway := context.WithCancel(ctx)
	defer cancelGoAway()
	// Once this machine serves neither as owner nor as follower, tell the others to stop forwarding to it and to keep new requests
	// waiting themselves. A request that was proxied through this machine would be cut off when it exits.
	stoppedServing := func(v *view) bool { return v.location == nil && v.follower == nil }
	m.state.awaitView(ctx, stoppedServing)
	var goAway, direct sync.WaitGroup
	goAway.Go(func() { m.sendGoAway(goAwayCtx) })
	m.state.awaitView(ctx, func(v *view) bool { return !v.runsServices() })

	limit, cancel := context.WithTimeout(ctx, m.cfg.handoverTimeout())
	defer cancel()
	// Allow half of the timeout for learning who the new leader is, and for requests that are still on their way here. After that,
	// refuse requests, which is better than breaking their connections.
	half, cancelHalf := context.WithTimeout(limit, m.cfg.handoverTimeout()/2)
	defer cancelHalf()
	context.AfterFunc(half, func() {
		m.state.update(func(v *view) { v.refusing = true })
		cancelGoAway()
	})
	direct.Go(func() { m.clients.direct.Shutdown(limit) })
	goAway.Wait()
	m.clients.forwarded.Shutdown(limit)
	m.state.awaitView(limit, func(*view) bool { return m.commandConns.Load() == 0 })
	direct.Wait()
}
