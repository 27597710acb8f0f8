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
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The owner of a further replica set reports to that of the first as a follower does (accounts.go). Unlike a follower it outlives the
// connection: it goes on with its last totals, and sends what it has collected on the next one.

// serviceCall relays the messages of api.Sets, which declares their types. A request travels as a string in JSON.
var serviceCall = sets.Method[[]byte, []byte]{Name: "service", Reply: rpc.Opaque()}

const (
	reportRedialInterval = 100 * time.Millisecond
	auditSpoolInterval   = time.Second
)

// setAccounts is unused outside the owner of a set.
type setAccounts struct {
	node     *Node
	relay    *audit.Relay
	spool    *audit.Spool
	reporter atomic.Pointer[accountReporter] // of the last connection
}

// HandleCalls implements sets.Handler.
func (a *setAccounts) HandleCalls(conn *rpc.Conn) {
	w := a.node.web
	serviceCall.Handle(conn, w.service.Sets.Serve)
	handleReports(w, conn, sync.OnceValue(func() *accountCollector { return newAccountCollector(w, conn) })) // most connections carry no reports
}

// divertAudit precedes the first audit entry, because a further set cannot write the log.
func (a *setAccounts) divertAudit(n *Node) {
	if a.node = n; n.cfg.Machine.setName() != registry.FirstSet {
		_, log := a.node.web.service.Accounting()
		a.relay = log.StartRelay(a.node.shared.auditBacklog)
		a.spool = audit.NewSpool(a.relay, auditSpoolStore{a.node})
	}
}

// start waits briefly for the first totals, so that a takeover does not lift the limits.
func (a *setAccounts) start() {
	n := a.node
	if !n.sets.IsFurther() {
		n.usage.restoreMarks(n)
		return
	}
	n.go_(a.spoolAudit)
	meter, _ := n.web.service.Accounting()
	meter.RepeatLostReports(n.env.Rand.Uint64() | 1)
	waiting, proceed := context.WithTimeout(n.ctx, accountingTimeout)
	defer proceed()
	n.go_(func(ctx context.Context) {
		for ; ctx.Err() == nil; _ = env.Sleep(ctx, n.env.Clock, reportRedialInterval) {
			// The reports have their own connection, because its end marks where the increments start again.
			if conn, err := n.shared.owned.Machine.Sets().Dial(ctx, registry.FirstSet); err == nil {
				a.reportOn(conn, proceed)
			}
			proceed()
		}
	})
	<-waiting.Done()
}

// reportOn returns when the connection has ended.
func (a *setAccounts) reportOn(conn *rpc.Conn, onTotals func()) {
	n, ctx := a.node, conn.Context()
	r := newAccountReporter(n.web, conn, a.relay)
	r.forSet = true
	r.meter.Reconnect()
	conn.Start()
	a.reporter.Store(r)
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

// end follows the last request of the set's machines.
func (a *setAccounts) end(ctx context.Context) {
	if a.relay == nil {
		return
	}
	if r := a.reporter.Load(); r != nil {
		r.close(ctx)
	}
	_ = a.spool.Save() // what it cannot store stays in memory, which Close reports
	a.relay.Close()
}

// spoolAudit stores the audit entries while the first set is down, and sends the stored ones when it is back.
func (a *setAccounts) spoolAudit(ctx context.Context) {
	for env.Sleep(ctx, a.node.env.Clock, auditSpoolInterval) == nil { // each round repeats what has failed
		if r := a.reporter.Load(); r != nil && r.owner.Context().Err() == nil {
			_ = a.spool.Send(func(b audit.Batch) error {
				_, err := rpc.CallJSON[any](ctx, r.owner, callAudit, b)
				return err
			})
		} else {
			_ = a.spool.Save()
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

func (t setTransport) Count() int { return len(t.node.regions.setCatalog().Sets) }

func (t setTransport) EachOther(call func(set string)) {
	var calls sync.WaitGroup
	for set := range t.node.regions.setCatalog().Sets {
		if !t.node.routes.InSet(set) {
			calls.Go(func() { call(set) })
		}
	}
	calls.Wait()
}

func (t setTransport) Call(ctx context.Context, set string, message []byte) ([]byte, error) {
	return serviceCall.Call(ctx, t.node.sets, set, message)
}

// reportUsage implements api.Sets.ReportUsage.
func (t setTransport) reportUsage(ctx context.Context) error {
	if r := t.node.setAccounts.reporter.Load(); r != nil {
		return r.usage.Do(ctx)
	}
	return sets.ErrUnreachable
}

// SeveralSinceMs implements api.SetTransport.
func (t setTransport) SeveralSinceMs(ctx context.Context) (int64, error) {
	return sets.SeveralSinceMs(ctx, t.node.regions.system.Load().fabric, t.node.cfg.Location.Name)
}
