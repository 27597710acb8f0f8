package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// benchCustomers is how many customers the orders of these workloads belong to.
const benchCustomers = 100

func orderText(i, total int) []byte {
	return fmt.Appendf(nil, `{"_key":"k%d","customer":"c%d","total":%d}`, i, i%benchCustomers, total)
}

// liveGrouped measures a write that changes one group of a live query over all documents.
func liveGrouped(l *location, o Options) (Result, error) {
	return measureViewMaintenance(l, o, "live-grouped", func(ctx context.Context, s *api.Service, c *api.Call) (func() error, error) {
		q, err := api.OpenLiveQuery(ctx, s, c, &api.QueryRequest{Text: "FOR o IN " + benchDocuments +
			" COLLECT customer = o.customer AGGREGATE orders = COUNT(), total = SUM(o.total) RETURN {customer, orders, total}"}, 0)
		if err != nil {
			return nil, err
		}
		next := func() error {
			_, err := q.Next(ctx)
			return err
		}
		return next, next()
	})
}

// materializedJoin measures a write that changes one row of a materialized join of all documents.
func materializedJoin(l *location, o Options) (Result, error) {
	return measureViewMaintenance(l, o, "materialized-join", func(ctx context.Context, s *api.Service, c *api.Call) (func() error, error) {
		err := load(s, "customers", 0, benchCustomers, func(i int) (value.Value, error) {
			return value.Parse(fmt.Appendf(nil, `{"_key":"c%d","name":"Customer %d"}`, i, i), value.DefaultLimits)
		})
		if err != nil {
			return nil, err
		}
		info, err := s.CreateCollection(ctx, c, api.CollectionRequest{Name: "joined", Materialized: "FOR o IN " + benchDocuments +
			" FOR c IN customers FILTER c._key == o.customer RETURN {_key: o._key, total: o.total, name: c.name}"})
		for ; err == nil && !info.Upkeep.Complete; info, err = s.Collection(ctx, c, "joined") { // wait until the materialized view is built
			if info.Upkeep.Fault != "" {
				return nil, errors.New(info.Upkeep.Fault)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if err != nil {
			return nil, err
		}
		now, err := fabric.ParseToken("now")
		if err != nil {
			return nil, err
		}
		feed, err := c.Fabric.Core().Changes(now, "joined")
		return func() error {
			_, err := feed.Next(ctx)
			return err
		}, err
	})
}

// measureViewMaintenance loads orders, starts a query over them, and measures the processor time of single durable writes. Each write waits
// until the query's result has changed, so no two writes are batched into one update.
func measureViewMaintenance(l *location, o Options, name string,
	start func(context.Context, *api.Service, *api.Call) (awaitChange func() error, err error)) (r Result, err error) {
	r.Name = fmt.Sprint(name, "-", o.Documents)
	documents := max(o.Documents, 1)
	err = load(l.service, benchDocuments, 0, documents, func(i int) (value.Value, error) { return value.Parse(orderText(i, 0), value.DefaultLimits) })
	if err != nil {
		return r, err
	}
	c, err := begin(l.service)
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	awaitChange, err := start(ctx, l.service, c)
	if err != nil {
		return r, err
	}
	o.Writers = 1
	_, err = closedLoop(o, &r, func(i int64) error {
		n := int(spread(i)) % documents // spread scatters consecutive numbers
		if err := put(ctx, l.service, api.OpReplace, fmt.Sprintf("k%d", n), orderText(n, int(i))); err != nil {
			return err
		}
		return awaitChange()
	})
	r.set("documents", float64(documents))
	return r, err
}
