package machine

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// refusingNet refuses every connection, as the host of a stopped machine does.
type refusingNet struct{ env.Net }

func (refusingNet) Dial(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }

// withPeer runs a test in virtual time on a machine that knows one other, which refuses its polls. The connections to that peer
// last as long as the context streams.
func withPeer(t *testing.T, test func(t *testing.T, ps *peers, p *peer, streams context.Context)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := &Config{Env: env.Env{Clock: env.RealClock(), Net: refusingNet{}}, Log: slog.New(slog.DiscardHandler)}
		s := newState(cfg)
		ps := newPeers(t.Context(), cfg, s, newLink(cfg, s))
		t.Cleanup(ps.close)
		ps.set([]replicated.Member{{ID: "a/1", Address: "old"}})
		p := ps.get("a/1")
		p.mu.Lock()
		streams := p.streamsCtx
		p.mu.Unlock()
		test(t, ps, p, streams)
	})
}

func TestAddingAPeerKeepsTheOthers(t *testing.T) {
	t.Parallel()
	withPeer(t, func(t *testing.T, ps *peers, p *peer, _ context.Context) {
		ps.add(replicated.Member{ID: "b/1", Address: "other"})
		ps.add(p.member)
		<-time.After(time.Minute)
		if ps.get("b/1") == nil || ps.get("a/1") != p || p.ctx.Err() != nil {
			t.Errorf("%d peers; the first has ended with %v", len(ps.all()), p.ctx.Err())
		}
	})
}

func TestConnectionsToAPeerEndAfterADelay(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*peers){
		"stopped": func(*peers) {},
		"removed": func(ps *peers) { ps.set(nil) },
		"moved":   func(ps *peers) { ps.add(replicated.Member{ID: "a/1", Address: "new"}) },
	} {
		t.Run(name, func(t *testing.T) {
			withPeer(t, func(t *testing.T, ps *peers, p *peer, streams context.Context) {
				change(ps)
				if err := ps.handleGoAway(t.Context(), p.member.ID); err != nil || !p.goingAway.Load() {
					t.Errorf("the peer's notice of its stop was ignored: %v", err)
				}
				if <-time.After(pollTimeout - pollInterval); streams.Err() != nil {
					t.Error("the connections were closed before their requests could end")
				}
				if <-time.After(3 * pollInterval); streams.Err() == nil {
					t.Error("the connections are still open")
				}
				if polled := p.ctx.Err() == nil; polled != (name == "stopped") {
					t.Errorf("the old address is polled: %v", polled)
				}
			})
		})
	}
}

// pausedNet leaves every connection waiting, as a machine does that has no processor time.
type pausedNet struct{ env.Net }

func (pausedNet) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAnotherSetMayPauseAsLongAsAnOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := &Config{Env: env.Env{Clock: env.RealClock(), Net: pausedNet{}}, Log: slog.New(slog.DiscardHandler), Timeout: time.Second,
			SetAddresses: func(string) []string { return []string{"b1"} }}
		s := newState(cfg)
		sets := &Sets{own: newPeers(t.Context(), cfg, s, newLink(cfg, s)), byName: map[string]*peers{}}
		t.Cleanup(sets.close)
		owner, machines := replicated.Member{ID: "b1/1", Address: "b1"}, sets.machinesOf("b")
		machines.add(owner)
		last := new(report)
		last.Leader, last.Serving, last.Members = true, true, []replicated.Member{owner}
		machines.get(owner.ID).current.Store(last)
		if <-time.After(cfg.silenceTimeout() - pollInterval); !sets.IsUp("b") {
			t.Error("the set counts as down before the timeout")
		}
		if <-time.After(2 * pollInterval); sets.IsUp("b") {
			t.Error("the set counts as up after the timeout")
		}
	})
}
