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
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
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
	HTTP    web_.Tally
	MQTT    mqtt.Tally
}

// followerTally adds the metrics of one follower's HTTP and MQTT servers to those of the owner's servers (web). A Tally is a snapshot of
// such metrics; the last ones are kept to compute the change.
type followerTally struct {
	web *web

	mu     sync.Mutex
	http   web_.Tally
	mqtt   mqtt.Tally
	closed bool
}

func (t *followerTally) update(http web_.Tally, mqttTally mqtt.Tally) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(http, mqttTally)
}

// close removes the follower's share from the gauges, but keeps its share of the counters.
func (t *followerTally) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.set(t.http, t.mqtt)
}

// set adds the change since the previous report to the owner's metrics. The caller holds t.mu.
func (t *followerTally) set(http web_.Tally, mqttTally mqtt.Tally) {
	if t.closed {
		// Keep the counters, and zero the gauges.
		http.Queries = api.Figures{Started: http.Queries.Started, Failed: http.Queries.Failed, Refused: http.Queries.Refused}
	}
	t.web.server.AddTally(&http, &t.http)
	t.web.mqtt.AddTally(mqttTally, t.mqtt)
	t.http, t.mqtt = http, mqttTally
}

// collectAccounting takes the reports of a follower until its connection ends. Call it before the connection starts.
func collectAccounting(n *Node, conn *rpc.Conn) {
	meter, log := n.web.service.Accounting()
	tenants, tally := meter.AddFollower(), &followerTally{web: n.web}
	rpc.HandleJSON(conn, callUsage, func(_ context.Context, r usageReport) (metering.Totals, error) {
		tally.update(r.HTTP, r.MQTT)
		return tenants.Exchange(r.Tenants), nil
	})
	rpc.HandleJSON(conn, callAudit, func(_ context.Context, b audit.Batch) (any, error) {
		log.Merge(b)
		return nil, nil
	})
	if totals, err := json.Marshal(tenants.Exchange(metering.Report{})); err != nil || conn.Notify(topicTotals, totals) != nil {
		conn.Close()
	}
	n.web.followers.Store(conn, nil)
	context.AfterFunc(conn.Context(), func() {
		n.web.followers.Delete(conn)
		tenants.Close()
		tally.close()
	})
}

// flushFollowers returns when each follower has reported and has the new totals, or after accountingTimeout.
func (w *web) flushFollowers() {
	var calls sync.WaitGroup
	for key := range w.followers.Range {
		calls.Go(func() {
			conn := key.(*rpc.Conn)
			ctx, cancel := context.WithTimeout(conn.Context(), accountingTimeout)
			defer cancel()
			_, _ = conn.Call(ctx, callFlushAccounts, nil) // a late report still counts
		})
	}
	calls.Wait()
}

// accountReporter sends the accounts of a follower. Its calls have no timeout and end only with the connection,
// because a report cannot be repeated.
type accountReporter struct {
	web          *web
	owner        *rpc.Conn
	meter        *metering.Meter
	relay        *audit.Relay
	usage, audit *rpc.Batcher
}

// reportAccounting starts the reports of a follower. Call it before the connection starts, and flush after the last request.
func reportAccounting(n *Node, conn *rpc.Conn) (flush func(context.Context)) {
	meter, log := n.web.service.Accounting()
	r := &accountReporter{web: n.web, owner: conn, meter: meter, relay: log.StartRelay(n.shared.auditBacklog)}
	r.usage, r.audit = rpc.NewBatcher(conn.Context(), r.sendUsage), rpc.NewBatcher(conn.Context(), r.sendAudit)
	conn.Listen(topicTotals, r.applyTotals)
	conn.Handle(callFlushAccounts, func(ctx context.Context, _ []byte) ([]byte, error) { return nil, r.flush(ctx) })
	rpc.HandleJSON(conn, callScrape, func(ctx context.Context, s scrapeRequest) ([]scrapedSeries, error) { return s.collect(ctx, n) })
	n.go_(r.relayAudit)
	n.go_(func(ctx context.Context) {
		for env.Sleep(ctx, n.env.Clock, usageInterval) == nil {
			if r.usage.Do(ctx) != nil {
				return
			}
		}
	})
	return func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), accountingTimeout) // requests may have used up the caller's time
		defer cancel()
		_ = r.flush(ctx) // the relay keeps what is not delivered
		r.relay.Close()
	}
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
	totals, err := rpc.CallJSON[metering.Totals](ctx, r.owner, callUsage, usageReport{r.meter.Report(), r.web.server.Tally(), r.web.mqtt.Tally()})
	if err != nil {
		r.owner.Close() // a follower must not serve without limits
		return err
	}
	r.meter.Apply(totals)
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
