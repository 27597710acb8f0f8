package machine

import (
	"context"
	"net"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can consist of several machines that replicate one store with Raft. The leader, called the owner, runs the location. To share its
// load, the other machines (followers) answer reads from their replicas, and the owner can delegate a fabric to one of them, which then
// executes that fabric's writes. This file starts and stops a follower's services as the leadership changes.

// FollowerConfig holds the resources for the services of a follower.
type FollowerConfig struct {
	Machine *Machine
	Store   *pebble.DB
	Replica *replicated.Replica
	Owner   *rpc.Conn // not started yet
}

// Follower answers reads, and runs the fabrics that the owner delegates to it.
type Follower interface {
	Backend() *dispatch.Backend
	// Dismissed is closed when the owner stops, or the connection to it has ended.
	Dismissed() <-chan struct{}
	// Err is not nil once the follower's fabrics may run elsewhere.
	Err() error
	// Resign gives the delegated fabrics back to the owner.
	Resign(context.Context)
	Close(context.Context) error
}

// silenceTimeout is how long the connection between a follower and the owner may be silent before the owner takes its delegated fabrics back.
func (c *Config) silenceTimeout() time.Duration { return 3 * c.Timeout }

// follow runs the services of a follower whenever another machine owns the location. Without them the machine proxies all clients to the owner.
func (l *lifecycle) follow(ctx context.Context, s *stores) {
	for failures := 0; ctx.Err() == nil; failures++ {
		v := l.state.load()
		if owner := l.peers.owner(v); owner != nil && !v.owning && v.unfitReason() == "" && l.machine.clients.notReadyReason() == "" {
			if err := l.followOwner(ctx, owner, FollowerConfig{Machine: l.machine, Store: s.data, Replica: v.replica}); err != nil {
				l.cfg.Log.Debug("this machine passes all requests on to the owner", "reason", err)
				l.state.awaitChange(ctx, l.state.load(), backoff.Policy{Min: recheckInterval, Max: 5 * time.Second}.Delay(failures))
				continue
			}
		}
		failures = 0
		l.state.awaitChange(ctx, v, pollInterval)
	}
}

func (l *lifecycle) followOwner(ctx context.Context, owner *peer, f FollowerConfig) error {
	stream, err := owner.dial(ctx, hello{Kind: followStream})
	if err != nil {
		return err
	}
	f.Owner = rpc.New(ctx, stream, l.cfg.Env.Clock, l.cfg.silenceTimeout())
	defer f.Owner.Close()
	follower, err := l.cfg.Host.StartFollower(f.Owner.Context(), f)
	if err != nil {
		return err
	}
	l.state.update(func(v *view) { v.follower = follower })
	l.awaitFollowerStop(ctx, owner, follower, f.Owner)
	l.state.update(func(v *view) { v.follower, v.followerClosing = nil, true })
	defer l.state.update(func(v *view) { v.followerClosing = false })
	return follower.Close(context.WithoutCancel(ctx))
}

// awaitFollowerStop returns when the follower must take no more requests: the leader has changed or gone, or this machine has
// become unfit to serve, for example because it is drained.
func (l *lifecycle) awaitFollowerStop(ctx context.Context, owner *peer, follower Follower, conn *rpc.Conn) {
	for {
		v := l.state.load()
		if leader := l.peers.owner(v); v.owning || leader != nil && leader != owner {
			conn.Close() // the old owner may hang
			return
		}
		if v.unfitReason() != "" {
			follower.Resign(ctx)
			return
		}
		select {
		case <-v.outdated: // the machine's state has changed
		case <-follower.Dismissed():
			return
		}
	}
}

// serveFollower runs on the leader. It hands a follower's connection to the running location, and returns when the connection has ended.
func (m *Machine) serveFollower(_ context.Context, conn net.Conn) {
	defer conn.Close()
	if v := m.state.load(); v.location != nil {
		v.location.ServeFollower(rpc.New(v.owner.Context(), conn, m.cfg.Env.Clock, m.cfg.silenceTimeout()))
	}
}
