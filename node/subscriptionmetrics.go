package node

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// maxBacklogSeries bounds the backlogs that a scrape counts in one fabric.
const maxBacklogSeries = 1000

// collectSubscriptions sends the backlog (consumer lag) of each subscription. It avoids api.Streams.Subscriptions, which also
// reads the MQTT sessions, and the state of the mesh for each global subscription (one that all locations share).
func (s fabricScrape) collectSubscriptions() (err error) {
	if !s.call.Rights.AllowsOperation("listStreams") || !s.call.Rights.AllowsOperation("listSubscriptions") {
		return nil
	}
	b := backlogScrape{fabricScrape: s, view: s.call.Fabric.View()}
	defer func() { _ = b.view.Close() }()
	all := b.view.Collections()
	for i := range all {
		if coll := &all[i]; coll.Stream != nil && api.StreamsOf(s.service).MayRead(s.call, coll.Name) == nil && !s.call.RestrictsReading(coll.Name) {
			log := stream.NewLog(s.call.Fabric, coll.Name, coll.ID())
			err = errors.Join(err, b.collectLocal(log, coll), b.collectGlobal(log, coll))
		}
	}
	if b.subscriptions > 0 {
		s.send(prometheus.Labels{}, metricSample{"selvedge_subscriptions_omitted", prometheus.GaugeValue, float64(max(b.subscriptions-maxBacklogSeries, 0)),
			"Subscriptions whose backlog is not reported, because the fabric has too many."})
	}
	return err
}

// backlogScrape counts the backlogs of a fabric in one read snapshot.
type backlogScrape struct {
	fabricScrape
	view          *fabric.View
	subscriptions int // found so far, including omitted ones
}

// admit counts a subscription, and reports whether it gets a series.
func (b *backlogScrape) admit() bool {
	b.subscriptions++
	return b.subscriptions <= maxBacklogSeries
}

func (b *backlogScrape) collectLocal(log stream.Log, coll *fabric.Collection) error {
	var visitErr error
	err := b.view.Positions(coll, func(p fabric.Position) bool {
		if api.IsSessionSubscription(p.Name) || !b.admit() {
			return true
		}
		var record stream.Record
		if record, visitErr = stream.DecodeRecord(p.Data); visitErr != nil {
			return false
		}
		var backlog int64
		if backlog, _, visitErr = log.Backlog(b.view, coll, &p, &record); visitErr != nil {
			return false
		}
		b.sendBacklog(coll.Name, p.Name, "local", backlog)
		return true
	})
	return errors.Join(err, visitErr)
}

func (b *backlogScrape) collectGlobal(log stream.Log, coll *fabric.Collection) error {
	return partition.Each(log, func(g *partition.Subscription) error {
		hidden := g.Spec.Pipeline != "" && !b.call.Rights.Worker(g.Spec.Pipeline).Has(policy.Read)
		if hidden || !b.admit() {
			return nil
		}
		backlogs, err := g.Backlogs(b.view, coll, g.Partitions())
		if err != nil {
			return err
		}
		var sum int64
		for _, backlog := range backlogs {
			sum += backlog
		}
		b.sendBacklog(coll.Name, g.Name, "global", sum)
		return nil
	})
}

func (b *backlogScrape) sendBacklog(streamName, name, scope string, backlog int64) {
	b.send(prometheus.Labels{"stream": streamName, "subscription": name, "scope": scope},
		metricSample{"selvedge_subscription_backlog_messages", prometheus.GaugeValue, float64(backlog), "Messages that a subscription has not acknowledged."})
}
