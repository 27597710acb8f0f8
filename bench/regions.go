package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/value"
)

// The region benchmarks measure what geo-partitioning costs. They model a shop that keeps each order in its customer's region, such as
// "eu". A region is a child fabric that only some locations store. This file has their shared setup, and the write benchmark.

const (
	placedOrders       = "orders" // the geo-partitioned collection, in the built-in fabric _system
	primaryRegion      = "eu"
	customers          = 10_000
	orderStatuses      = 10
	regionRounds       = 3 // how often each variant in a comparison is measured
	regionPollInterval = 50 * time.Millisecond
	regionsTimeout     = 30 * time.Minute // for a whole workload
)

// regionRun is one run of a region benchmark.
type regionRun struct {
	*planet // the cluster under test
	Options
	result Result
}

type regionMeasurement func(context.Context, *regionRun) error

// withRegions returns a workload that runs measure on a new cluster. locations is the minimum size of that cluster.
func withRegions(name string, locations int, measure regionMeasurement) func(Options) (Result, error) {
	return func(o Options) (Result, error) {
		if o.Locations < locations || o.Writers < 1 || o.Documents < 1 {
			return Result{}, fmt.Errorf("want at least %d locations, one writer and one document", locations)
		}
		p, err := startPlanet(o)
		if err != nil {
			return Result{}, err
		}
		ctx, cancel := context.WithTimeout(context.Background(), regionsTimeout+4*regionRounds*(o.Warmup+o.Duration))
		defer cancel()
		run := &regionRun{planet: p, Options: o, result: Result{Name: name}}
		run.result.set("locations", float64(o.Locations))
		// The cluster is ready once the default benchmark collection has reached every location.
		if err = p.awaitCollection(ctx); err == nil {
			err = measure(ctx, run)
		}
		return run.result, errors.Join(err, p.close())
	}
}

// createRegions creates regions and placedOrders, and returns a client of the first location once each region's locations serve the collection.
func (r *regionRun) createRegions(ctx context.Context, regions ...client.Region) (*client.Client, error) {
	c, err := client.New(client.Config{URL: r.nodes[0].URL(), APIKey: rootKey, Sessionless: true})
	if err != nil {
		return nil, err
	}
	began := time.Now()
	for _, spec := range regions {
		if _, err := c.Regions().Create(ctx, spec); err != nil {
			return nil, fmt.Errorf("creating region %s: %w", spec.Name, err)
		}
	}
	r.result.set("regions_created_seconds", time.Since(began).Seconds())
	if err := createOrders(ctx, c, &client.Placement{By: "customer"}); err != nil {
		return nil, err
	}
	for _, spec := range regions {
		if err := awaitCount(ctx, r.members(spec), 0); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func createOrders(ctx context.Context, c *client.Client, placement *client.Placement) error {
	if _, err := c.CreateCollection(ctx, client.CollectionSpec{Name: placedOrders, Placement: placement}); err != nil {
		return err
	}
	_, err := c.CreateIndex(ctx, placedOrders, client.Index{Name: "city", Type: "persistent", Fields: []string{"city"}})
	return err
}

// replica is one location's copy of a collection, in a fabric or in a region of it.
type replica struct {
	service                    *api.Service
	fabric, region, collection string
}

// members returns the replicas of placedOrders at the locations of a region.
func (r *regionRun) members(spec client.Region) (list []replica) {
	for _, name := range spec.Locations {
		list = append(list, replica{r.services[slices.Index(r.names, name)], api.SystemFabric, spec.Name, placedOrders})
	}
	return list
}

// begin authenticates an in-process API request to the replica.
func (p replica) begin(ctx context.Context) (*api.Call, error) {
	var c api.Call
	return &c, p.service.Begin(ctx, &c, &api.Envelope{Authorization: "apikey " + rootKey, Fabric: p.fabric, Region: p.region})
}

// order returns document i, of about 650 bytes. A region prefixes each key with the customer, so that "42" becomes "eu:c7:42".
// Outside a region, order adds that prefix itself, so that both variants store the same keys.
func (p replica) order(i, customer int64) []byte {
	var buf [documentBytes + 8]byte
	region, prefix := p.region, ""
	if region == "" {
		region, prefix = primaryRegion, fmt.Sprintf("%s:c%d:", primaryRegion, customer)
	}
	otherFields := document(buf[:0], i)[1:] // without the opening brace
	return fmt.Appendf(nil, `{"_key":"%s%d","customer":"%s:c%d","status":%d,%s`, prefix, i, region, customer, i%orderStatuses, otherFields)
}

func (p replica) insert(ctx context.Context, i int64) error {
	c, err := p.begin(ctx)
	if err != nil {
		return err
	}
	doc, err := value.Parse(p.order(i, i%customers), value.DefaultLimits)
	if err != nil {
		return err
	}
	o := api.DefaultWriteOptions()
	_, err = p.service.Write(ctx, c, api.OpInsert, p.collection, "", doc, &o)
	return err
}

// ordersPerCustomer is how many documents fill gives each customer.
const ordersPerCustomer = 100

// fill inserts the orders with the numbers in [from, to).
func (p replica) fill(ctx context.Context, from, to int64) error {
	const batch = 1000
	for ; from < to; from += batch {
		c, err := p.begin(ctx)
		docs := make([]value.Value, min(batch, to-from))
		for i := from; err == nil && i < min(from+batch, to); i++ {
			docs[i-from], err = value.Parse(p.order(i, i/ordersPerCustomer), value.DefaultLimits)
		}
		if err != nil {
			return err
		}
		o := api.DefaultWriteOptions()
		items, err := p.service.WriteMany(ctx, c, api.OpInsert, p.collection, docs, &o)
		if err != nil {
			return err
		}
		for _, item := range items {
			if item.Err != nil {
				return item.Err
			}
		}
	}
	return nil
}

func (p replica) checkCount(ctx context.Context, want int64) error {
	c, err := p.begin(ctx)
	if err != nil {
		return err
	}
	_, got, err := p.service.Count(ctx, c, p.collection)
	if err == nil && got != want {
		err = fmt.Errorf("collection %s has %d documents in region %q, want %d", p.collection, got, p.region, want)
	}
	return err
}

// awaitCount waits until each replica has exactly want documents.
func awaitCount(ctx context.Context, replicas []replica, want int64) error {
	for _, p := range replicas {
		if err := awaitSuccess(func() error { return p.checkCount(ctx, want) }); err != nil {
			return err
		}
	}
	return nil
}

// awaitSuccess repeats a check until it passes, and returns its last error after catchUpTimeout.
func awaitSuccess(check func() error) error {
	for began := time.Now(); ; time.Sleep(regionPollInterval) {
		if err := check(); err == nil || time.Since(began) > catchUpTimeout {
			return err
		}
	}
}

// samples holds the measurements of several rounds, by metric name.
type samples map[string][]float64

func (s samples) add(name string, v float64) { s[name] = append(s[name], v) }

// report sets the median and the spread (maximum minus minimum) of each metric.
func (s samples) report(r *Result) {
	for name, list := range s {
		slices.Sort(list)
		r.set(name, median(list))
		r.set(name+"_spread", list[len(list)-1]-list[0])
	}
}

// regionWrites compares the throughput and CPU cost of inserts into a region and into a fabric without regions, in process and
// over HTTP. All locations store both. The two variants take turns, and each turn waits until its writes have replicated.
func regionWrites(ctx context.Context, r *regionRun) error {
	const plainFabric, erased = "plain", 100
	region := client.Region{Name: primaryRegion, Locations: r.names}
	c, err := r.createRegions(ctx, region)
	// A region refuses writes for customers whose personal data was erased. Erase some, so that each insert pays for that check.
	for i := 0; err == nil && i < erased; i++ {
		_, err = client.Subjects{Client: c}.Erase(ctx, fmt.Sprint(primaryRegion, ":erased", i), false)
	}
	if err == nil {
		err = errors.Join(c.CreateFabric(ctx, plainFabric), createOrders(ctx, c.InFabric(plainFabric), nil))
	}
	if err != nil {
		return err
	}
	replicasOf := map[string][]replica{"regional": r.members(region)}
	for _, s := range r.services {
		replicasOf["plain"] = append(replicasOf["plain"], replica{s, plainFabric, "", placedOrders})
	}
	all, written, variants := samples{}, map[string]int64{}, []string{"plain", "regional"}
	const inProcess, overHTTP = "", "_http" // parts of the metric names
	for _, transport := range []string{inProcess, overHTTP} {
		for range regionRounds {
			for _, variant := range variants {
				p, first, round := replicasOf[variant][0], written[variant], Result{}
				remote := c.InFabric(p.fabric)
				n, err := closedLoop(r.Options, &round, func(i int64) error {
					if i += first; transport == inProcess {
						return p.insert(ctx, i)
					}
					_, err := remote.Insert(ctx, placedOrders, json.RawMessage(p.order(i, i%customers)), client.WriteOptions{})
					return err
				})
				if written[variant] += n; err == nil {
					err = awaitCount(ctx, replicasOf[variant], written[variant])
				}
				if err != nil {
					return err
				}
				all.add(variant+transport+"_per_second", round.Figures["per_second"])
				all.add(variant+transport+"_cpu_us", round.Figures["cpu_us_per_call"])
			}
			slices.Reverse(variants) // the store grows, which must not favour one variant
		}
	}
	all.report(&r.result)
	return nil
}
