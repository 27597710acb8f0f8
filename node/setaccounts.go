package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The owner of a further replica set reports to that of the first as a follower does (accounts.go). Unlike a follower it outlives the
// connection: it goes on with its last totals, and sends what it has collected on the next one.

const (
	callService = "service" // a message of api.Sets

	reportRedialInterval = 100 * time.Millisecond
)

type setAccounts struct {
	relay    *audit.Relay
	reporter atomic.Pointer[accountReporter] // of the last connection
}

func (s *replicaSet) handleAccountCalls(conn *rpc.Conn) {
	w := s.node.web
	handleRawSetCall(conn, callService, w.service.Sets.Serve)
	handleReports(w, conn, sync.OnceValue(func() *accountCollector { return newAccountCollector(w, conn) })) // most connections carry no reports
}

// divertAudit precedes the first audit entry, because a further set cannot write the log.
func (s *replicaSet) divertAudit() {
	if s.isFurther() {
		_, log := s.node.web.service.Accounting()
		s.accounts.relay = log.StartRelay(s.node.shared.auditBacklog)
	}
}

// startReports waits briefly for the first totals, so that a takeover does not lift the limits.
func (s *replicaSet) startReports() {
	if !s.isFurther() {
		return
	}
	n := s.node
	meter, _ := n.web.service.Accounting()
	meter.RepeatLostReports(n.env.Rand.Uint64() | 1)
	waiting, proceed := context.WithTimeout(n.ctx, accountingTimeout)
	defer proceed()
	n.go_(func(ctx context.Context) {
		for ; ctx.Err() == nil; _ = env.Sleep(ctx, n.env.Clock, reportRedialInterval) {
			// The reports have their own connection, because its end marks where the increments start again.
			if conn, err := n.shared.owned.Machine.Sets().Dial(ctx, firstSet); err == nil {
				s.reportOn(conn, proceed)
			}
			proceed()
		}
	})
	<-waiting.Done()
}

// reportOn returns when the connection has ended.
func (s *replicaSet) reportOn(conn *rpc.Conn, onTotals func()) {
	n, ctx := s.node, conn.Context()
	r := newAccountReporter(n.web, conn, s.accounts.relay)
	r.forSet = true
	r.meter.Reconnect()
	conn.Start()
	s.accounts.reporter.Store(r)
	var relaying sync.WaitGroup
	relaying.Go(func() { r.relayAudit(ctx) })
	for r.flush(context.WithoutCancel(ctx)) == nil { // an exchange must end before the next connection begins
		onTotals()
		_ = env.Sleep(ctx, n.env.Clock, usageInterval)
	}
	conn.Close()
	relaying.Wait()
	conn.Wait()
}

// endReports follows the last request of the set's machines.
func (s *replicaSet) endReports(ctx context.Context) {
	if !s.isFurther() {
		return
	}
	if r := s.accounts.reporter.Load(); r != nil {
		r.close(ctx)
	} else {
		s.accounts.relay.Close()
	}
}

// setTransport implements api.SetTransport.
type setTransport struct{ node *Node }

func (t setTransport) Count() int { return len(t.node.regions.setCatalog().sets) }

func (t setTransport) EachOther(call func(set string)) {
	var calls sync.WaitGroup
	for set := range t.node.regions.setCatalog().sets {
		if !t.node.routes.InSet(set) {
			calls.Go(func() { call(set) })
		}
	}
	calls.Wait()
}

func (t setTransport) Call(ctx context.Context, set string, message []byte) ([]byte, error) {
	return t.node.sets.links.call(ctx, set, callService, message)
}
