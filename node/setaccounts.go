package node

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The owner of a further replica set reports to that of the first as a follower does (accounts.go). Unlike a follower it outlives the
// connection: it goes on with its last totals, and sends what it has collected on the next one.

const (
	callService = "service" // a message of api.Sets

	reportRedialInterval = 100 * time.Millisecond
	auditSpoolInterval   = time.Second
)

type setAccounts struct {
	relay    *audit.Relay
	spool    *audit.Spool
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
		s.accounts.spool = audit.NewSpool(s.accounts.relay, auditSpoolStore{s.node})
	}
}

// startReports waits briefly for the first totals, so that a takeover does not lift the limits.
func (s *replicaSet) startReports() {
	n := s.node
	if !s.isFurther() {
		n.usage.restoreMarks(n)
		return
	}
	n.go_(s.spoolAudit)
	meter, _ := n.web.service.Accounting()
	meter.RepeatLostReports(n.env.Rand.Uint64() | 1)
	waiting, proceed := context.WithTimeout(n.ctx, accountingTimeout)
	defer proceed()
	n.go_(func(ctx context.Context) {
		for ; ctx.Err() == nil; _ = env.Sleep(ctx, n.env.Clock, reportRedialInterval) {
			// The reports have their own connection, because its end marks where the increments start again.
			if conn, err := n.shared.owned.Machine.Sets().Dial(ctx, registry.FirstSet); err == nil {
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
	}
	_ = s.accounts.spool.Save() // what it cannot store stays in memory, which Close reports
	s.accounts.relay.Close()
}

// spoolAudit stores the audit entries while the first set is down, and sends the stored ones when it is back.
func (s *replicaSet) spoolAudit(ctx context.Context) {
	for env.Sleep(ctx, s.node.env.Clock, auditSpoolInterval) == nil { // each round repeats what has failed
		if r := s.accounts.reporter.Load(); r != nil && r.owner.Context().Err() == nil {
			_ = s.accounts.spool.Send(func(b audit.Batch) error {
				_, err := rpc.CallJSON[any](ctx, r.owner, callAudit, b)
				return err
			})
		} else {
			_ = s.accounts.spool.Save()
		}
	}
}

// auditSpoolStore implements audit.SpoolStore. The key of a batch is auditSpoolSpace and its id.
type auditSpoolStore struct{ node *Node }

const auditSpoolSpace, auditSpoolEnd = "nA", "nB"

func (s auditSpoolStore) Put(b audit.Batch) error {
	return s.node.registry.Put([]byte(auditSpoolSpace+b.ID), b)
}

func (s auditSpoolStore) First() (b audit.Batch, err error) {
	it, err := s.node.db.Scan([]byte(auditSpoolSpace), []byte(auditSpoolEnd))
	if err != nil {
		return b, err
	}
	if it.Next() {
		err = json.Unmarshal(it.Value(), &b)
	}
	return b, errors.Join(err, it.Close())
}

func (s auditSpoolStore) Delete(id string) error {
	batch := s.node.db.NewBatch()
	batch.Delete([]byte(auditSpoolSpace + id))
	return s.node.registry.Apply(batch)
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

// reportUsage implements api.Sets.ReportUsage.
func (t setTransport) reportUsage(ctx context.Context) error {
	if r := t.node.sets.accounts.reporter.Load(); r != nil {
		return r.usage.Do(ctx)
	}
	return errSetUnreachable
}
