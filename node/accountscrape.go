package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// callScrape asks a delegate, a machine that runs fabrics for the location's leader, for the metrics of their pipelines, functions and
// subscriptions. Some of those exist only in the delegate's memory.
const callScrape = "accounts.scrape"

type scrapeRequest struct {
	Caller     access.Identity
	AllTenants bool
	Fabrics    []string // ids
}

// scrapedSeries is one sample in a form that can travel between machines.
type scrapedSeries struct {
	Name, Help string
	Kind       prometheus.ValueType
	Labels     prometheus.Labels
	Value      float64
}

func (s scrapedSeries) metric() prometheus.Metric {
	desc := prometheus.NewDesc(s.Name, s.Help, nil, s.Labels)
	metric, err := prometheus.NewConstMetric(desc, s.Kind, s.Value)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return metric
}

// collectDelegated fetches the metrics of the given fabrics from their delegate, and passes them to the scrape.
func (c fabricCollector) collectDelegated(to chan<- prometheus.Metric, delegate *rpc.Conn, fabrics []string) {
	ctx, cancel := context.WithTimeout(c.node.ctx, accountingTimeout)
	defer cancel()
	all, err := rpc.CallJSON[[]scrapedSeries](ctx, delegate, callScrape, scrapeRequest{c.caller, c.allTenants, fabrics})
	if err != nil {
		c.node.log.Warn("some metrics of fabrics on another machine are left out", "fabrics", fabrics, "error", err)
	}
	for _, s := range all {
		to <- s.metric()
	}
}

// collect collects the metrics on the delegate. It leaves out the fabrics that have moved away since the request was made.
func (r scrapeRequest) collect(ctx context.Context, delegate *Node) (all []scrapedSeries, err error) {
	if err := delegate.routes.Sync(ctx); err != nil { // the caller's rights may just have changed
		return nil, err
	}
	c := fabricCollector{delegate, r.Caller, r.AllTenants}
	for _, id := range r.Fabrics {
		if h := delegate.fabricByID(id); h != nil && h.remote == nil && ctx.Err() == nil { // the fabric runs on this machine
			c.collectContents(h, func(s scrapedSeries) { all = append(all, s) })
		}
	}
	return all, ctx.Err()
}
