package node

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/errcode"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/gateway/redis"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// In a location with several machines, each serves requests, but tenants' usage, the audit log and the metrics (together, the "accounts")
// must cover the whole location. So the followers report theirs to the Raft leader (the owner). It answers each usage report with the
// location's totals, against which the follower enforces the tenants' limits. These are the names and timings of those RPCs.
const (
	callUsage         = "accounts.usage"  // to the owner
	callAudit         = "accounts.audit"  // to the owner
	callFlushAccounts = "accounts.flush"  // to a follower, which makes the two calls above
	topicTotals       = "accounts.totals" // to a follower, before any other message

	usageInterval     = time.Second
	accountingTimeout = 2 * time.Second // for a machine that is connected and does not answer
)

type usageReport struct {
	Tenants metering.Report
	HTTP    web_.Tally       `json:",omitzero"`
	MQTT    mqtt.Tally       `json:",omitzero"`
	Redis   redis.Tally      `json:",omitzero"`
	Callers ratelimit.Report `json:",omitempty"`
}

type usageReply struct {
	metering.Totals
	Callers ratelimit.Report `json:",omitempty"`
}

// followerTally adds the metrics of one follower's HTTP, MQTT and Redis servers to those of the owner's servers (web). A Tally is a snapshot of
// such metrics; the last ones are kept to compute the change.
type followerTally struct {
	web *web

	mu     sync.Mutex
	http   web_.Tally
	mqtt   mqtt.Tally
	redis  redis.Tally
	closed bool
}

func (t *followerTally) update(http web_.Tally, mqttTally mqtt.Tally, redisTally redis.Tally) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(http, mqttTally, redisTally)
}

// close removes the follower's share from the gauges, but keeps its share of the counters.
func (t *followerTally) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.set(t.http, t.mqtt, t.redis)
}

// set adds the change since the previous report to the owner's metrics. The caller holds t.mu.
func (t *followerTally) set(http web_.Tally, mqttTally mqtt.Tally, redisTally redis.Tally) {
	if t.closed {
		// Keep the counters, and zero the gauges.
		http.Queries = api.Figures{Started: http.Queries.Started, Failed: http.Queries.Failed, Refused: http.Queries.Refused}
		redisTally = redis.Tally{Commands: redisTally.Commands, Errors: redisTally.Errors}
	}
	t.web.server.AddTally(&http, &t.http)
	t.web.mqtt.AddTally(mqttTally, t.mqtt)
	t.web.redis.AddTally(redisTally, t.redis)
	t.http, t.mqtt, t.redis = http, mqttTally, redisTally
}

// collectAccounting takes the reports of a follower until its connection ends. Call it before the connection starts.
func collectAccounting(n *Node, conn *rpc.Conn) {
	c := newAccountCollector(n.web, conn)
	handleReports(n.web, conn, func() *accountCollector { return c })
	serviceCall.Handle(conn, n.web.service.Sets.Serve)
	if totals, err := json.Marshal(c.tenants.Exchange(metering.Report{})); err != nil || conn.Notify(topicTotals, totals) != nil {
		conn.Close()
	}
}

// accountCollector is what an owner knows of a follower or a further replica set, for as long as its connection lasts.
type accountCollector struct {
	tenants *metering.Follower
	callers *ratelimit.Link
	tally   followerTally
}

func newAccountCollector(w *web, conn *rpc.Conn) *accountCollector {
	meter, _ := w.service.Accounting()
	c := &accountCollector{meter.AddFollower(), w.service.SubjectLimits.Link(), followerTally{web: w}}
	w.followers.Store(conn, nil)
	context.AfterFunc(conn.Context(), func() {
		w.followers.Delete(conn)
		c.tenants.Close()
		c.callers.Close()
		c.tally.close()
	})
	return c
}

func handleReports(w *web, conn *rpc.Conn, collector func() *accountCollector) {
	rpc.HandleJSON(conn, callUsage, func(_ context.Context, r usageReport) (usageReply, error) {
		c := collector()
		c.tally.update(r.HTTP, r.MQTT, r.Redis)
		c.callers.Apply(r.Callers)
		return usageReply{c.tenants.Exchange(r.Tenants), c.callers.Report()}, nil
	})
	rpc.HandleJSON(conn, callAudit, func(ctx context.Context, b audit.Batch) (any, error) {
		_, log := w.service.Accounting()
		if b.ID != "" {
			return nil, log.WriteSpooled(ctx, b)
		}
		if !log.Merge(b) {
			return nil, errors.New("the owner stops")
		}
		return nil, nil
	})
}

// flushFollowers returns when each follower and further set has reported and has the new totals, or after accountingTimeout.
func (w *web) flushFollowers() {
	var calls sync.WaitGroup
	for key := range w.followers.Range {
		calls.Go(func() {
			conn := key.(*rpc.Conn)
			ctx, cancel := context.WithTimeout(conn.Context(), accountingTimeout)
			defer cancel()
			_, _ = emptyMethod(callFlushAccounts).Call(ctx, conn, call.None{}) // a late report still counts
		})
	}
	calls.Wait()
}

// accountReporter sends the accounts of a follower or a further set. Its calls have no timeout and end only with the connection,
// because a follower's report cannot be repeated.
type accountReporter struct {
	web          *web
	owner        *rpc.Conn
	meter        *metering.Meter
	relay        *audit.Relay
	usage, audit *rpc.Batcher
	callers      *ratelimit.Link
	forSet       bool // each set shows its own metrics, so it reports none
}

func newAccountReporter(w *web, conn *rpc.Conn, relay *audit.Relay) *accountReporter {
	meter, _ := w.service.Accounting()
	r := &accountReporter{web: w, owner: conn, meter: meter, relay: relay, callers: w.service.SubjectLimits.Link()}
	context.AfterFunc(conn.Context(), r.callers.Close)
	r.usage, r.audit = rpc.NewBatcher(conn.Context(), r.sendUsage), rpc.NewBatcher(conn.Context(), r.sendAudit)
	emptyMethod(callFlushAccounts).Handle(conn, func(ctx context.Context, none call.None) (call.None, error) {
		w.flushFollowers()
		return none, r.flush(ctx)
	})
	return r
}

// reportAccounting starts the reports of a follower. Call it before the connection starts, and flush after the last request.
func reportAccounting(n *Node, conn *rpc.Conn) (flush func(context.Context)) {
	_, log := n.web.service.Accounting()
	r := newAccountReporter(n.web, conn, log.StartRelay(n.shared.auditBacklog))
	conn.Listen(topicTotals, r.applyTotals)
	n.web.service.Sets.CallOwner = r.callService
	rpc.HandleJSON(conn, callScrape, func(ctx context.Context, s scrapeRequest) ([]scrapedSeries, error) { return s.collect(ctx, n) })
	n.go_(r.relayAudit)
	n.go_(func(ctx context.Context) {
		for env.Sleep(ctx, n.env.Clock, usageInterval) == nil {
			if r.usage.Do(ctx) != nil {
				return
			}
		}
	})
	return r.close
}

// callService implements api.Sets.CallOwner.
func (r *accountReporter) callService(ctx context.Context, message []byte) ([]byte, error) {
	reply, err := rpc.Method[[]byte, []byte](serviceCall).Call(ctx, r.owner, message)
	if _, isUnknown := errors.AsType[rpc.RemoteError](err); isUnknown { // the errors of the service are in the reply
		return nil, api.Fail(errcode.UpgradeNeeded, "the owner runs an older version: upgrade it")
	}
	if err != nil {
		return nil, api.Fail(api.ShuttingDown, "the owner of this machine's set has not answered").WithCause(err)
	}
	return regioncall.DecodeReply(reply)
}

func (r *accountReporter) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), accountingTimeout) // requests may have used up the caller's time
	defer cancel()
	_ = r.flush(ctx) // the relay keeps what is not delivered
	r.relay.Close()
}

func (r *accountReporter) flush(ctx context.Context) error {
	return errors.Join(r.audit.Do(ctx), r.usage.Do(ctx))
}

func (r *accountReporter) applyTotals(body []byte) {
	var totals metering.Totals
	if json.Unmarshal(body, &totals) != nil {
		r.owner.Close()
		return
	}
	r.meter.Apply(totals)
}

func (r *accountReporter) sendUsage(ctx context.Context) error {
	report := usageReport{Tenants: r.meter.Report(), Callers: r.callers.Report()}
	if !r.forSet {
		report.HTTP, report.MQTT, report.Redis = r.web.server.Tally(), r.web.mqtt.Tally(), r.web.redis.Tally()
	}
	reply, err := rpc.CallJSON[usageReply](ctx, r.owner, callUsage, report)
	if err != nil {
		r.owner.Close() // a follower must not serve without limits
		return err
	}
	r.meter.Apply(reply.Totals)
	r.callers.Apply(reply.Callers)
	return nil
}

// relayAudit sends entries at once, so that a crash loses few.
func (r *accountReporter) relayAudit(ctx context.Context) {
	for {
		select {
		case <-r.relay.Ready():
			_ = r.audit.Do(ctx) // the relay keeps what is not delivered
		case <-ctx.Done():
			return
		}
	}
}

func (r *accountReporter) sendAudit(ctx context.Context) error {
	return r.relay.Send(func(b audit.Batch) error {
		_, err := rpc.CallJSON[any](ctx, r.owner, callAudit, b)
		return err
	})
}
