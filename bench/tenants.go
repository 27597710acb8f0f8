package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// This is the noisy-neighbour benchmark. It measures a quiet tenant's latency alone, and then beside a busy tenant, first without fair
// CPU scheduling (not_shared) and then with it (shared).

// tenantClient is a tenant of a location, with a fabric and documents of its own.
type tenantClient struct {
	service  *api.Service
	envelope api.Envelope // the credentials, tenant and fabric of each request
	metered  bool         // its requests count as usage, and wait for the tenant's fair share of the processor
}

const tenantFabric = "work"

// operatorKey is the operator's API key, which may act for every tenant.
const operatorKey = "_mm.root.secret"

// newTenantClient makes a tenant with documents.
func newTenantClient(l *location, name string, documents int) (*tenantClient, error) {
	t := &tenantClient{l.service, api.Envelope{Authorization: "apikey " + operatorKey, Tenant: name, Fabric: tenantFabric}, true}
	if err := l.node.CreateFabric(context.Background(), name, api.FabricSpec{Name: tenantFabric}); err != nil {
		return nil, err
	}
	err := t.call(operation.Calls, func(ctx context.Context, c *api.Call) error {
		_, err := t.service.CreateCollection(ctx, c, api.CollectionRequest{Name: benchDocuments})
		return err
	})
	for at := 0; err == nil && at < documents; at += bulkSize {
		err = t.write(at, bulkSize)
	}
	return t, err
}

// call runs handler as the server runs a network request, with authentication and, if t.metered, metering. OfNothing means that the
// operation names no resource on which to check a permission.
func (t *tenantClient) call(class operation.Class, handler func(context.Context, *api.Call) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	op := operation.Spec{Right: operation.Authenticated, Scope: operation.OfNothing, Class: class, Fabric: true, Unmetered: !t.metered}
	envelope := t.envelope
	return t.service.Do(ctx, &api.Request{Operation: &op, Envelope: &envelope, Call: new(api.Call)},
		func(ctx context.Context, r *api.Request) error { return handler(ctx, r.Call) })
}

const bulkSize = 500 // documents of one bulk write

// write replaces documents, many in one call.
func (t *tenantClient) write(from, n int) error {
	return t.call(operation.Writes, func(ctx context.Context, c *api.Call) error {
		docs := make([]value.Value, n)
		for i := range docs {
			text := document(nil, int64(from+i))
			var err error
			if docs[i], err = value.Parse(fmt.Appendf(nil, `{"_key":"k%d",%s`, from+i, text[1:]), value.DefaultLimits); err != nil {
				return err
			}
		}
		o := api.DefaultWriteOptions()
		o.Overwrite = api.OverwriteReplace
		items, err := t.service.WriteMany(ctx, c, api.OpInsert, benchDocuments, docs, &o)
		for i := range items {
			if items[i].Err != nil {
				return items[i].Err
			}
		}
		return err
	})
}

func (t *tenantClient) read(i int) error {
	return t.call(operation.Reads, func(ctx context.Context, c *api.Call) error {
		_, err := t.service.Read(ctx, c, benchDocuments, fmt.Sprintf("k%d", i))
		return err
	})
}

// search scans every document.
func (t *tenantClient) search() error {
	return t.call(operation.Queries, func(ctx context.Context, c *api.Call) error {
		_, err := t.service.Query(ctx, c, &api.QueryRequest{Text: "FOR d IN " + benchDocuments + " FILTER CONTAINS(d.text, 'selvage') COLLECT WITH COUNT INTO n RETURN n"})
		return err
	})
}

// tenants measures how a tenant at full load delays the short requests of another.
func tenants(o Options) (r Result, err error) {
	r.Name = "tenants"
	l, err := startWith(o, func(cfg *node.Config) { cfg.RootKey = operatorKey })
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	o.Documents = max(o.Documents/bulkSize, 1) * bulkSize
	quiet, err := newTenantClient(l, "quiet", bulkSize)
	if err != nil {
		return r, err
	}
	busy, err := newTenantClient(l, "busy", o.Documents)
	if err != nil {
		return r, err
	}
	r.set("rate", float64(o.Rate))
	r.set("writers", float64(o.Writers))
	if err := quiet.measure(o, &r, "alone"); err != nil {
		return r, err
	}
	for _, phase := range []struct {
		name    string
		metered bool
	}{{"not_shared", false}, {"shared", true}} {
		busy.metered = phase.metered
		stop := busy.startLoad(o, &r, phase.name)
		err := quiet.measure(o, &r, phase.name)
		if err = errors.Join(err, stop()); err != nil {
			return r, err
		}
	}
	r.note("shared", "latency of short requests alone, and beside a tenant at full load with and without fair scheduling")
	return r, nil
}

// measure alternates reads and writes at a steady rate.
func (t *tenantClient) measure(o Options, r *Result, phase string) error {
	var reads, writes latencies
	var failed atomic.Pointer[error]
	call := func(i int64, planned time.Time) {
		took, work := &reads, func() error { return t.read(int(i) % bulkSize) }
		if i%2 == 1 {
			took, work = &writes, func() error { return t.write(int(i)%bulkSize, 1) }
		}
		if err := work(); err != nil {
			failed.Store(&err)
		}
		took.add(time.Since(planned))
	}
	openLoop(o.Rate, o.Warmup, call)
	reads.clear()
	writes.clear()
	openLoop(o.Rate, o.Duration, call)
	for name, took := range map[string]*latencies{"read": &reads, "write": &writes} {
		r.set(name+"_p50_ms_"+phase, took.at(0.5))
		r.set(name+"_p99_ms_"+phase, took.at(0.99))
	}
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

// startLoad keeps writers busy with searches, bulk writes and reads until stop is called.
func (t *tenantClient) startLoad(o Options, r *Result, phase string) (stop func() error) {
	var stopped atomic.Bool
	var failed atomic.Pointer[error]
	var group sync.WaitGroup
	var done [3]atomic.Int64
	for writer := range o.Writers {
		group.Go(func() {
			for i := writer; !stopped.Load() && failed.Load() == nil; i++ {
				err := error(nil)
				switch kind := writer % len(done); kind {
				case 0:
					err = t.search()
				case 1:
					err = t.write(int(spread(int64(i)))%(o.Documents/bulkSize)*bulkSize, bulkSize)
				default:
					err = t.read(int(spread(int64(i))) % o.Documents)
				}
				done[writer%len(done)].Add(1)
				if err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	began, cpuBefore := time.Now(), cpu()
	return func() error {
		span := time.Since(began).Seconds()
		for i, name := range []string{"searches", "bulk_writes", "reads"} {
			r.set("load_"+name+"_per_second_"+phase, float64(done[i].Load())/span)
		}
		r.set("cores_"+phase, (cpu()-cpuBefore)/span)
		stopped.Store(true)
		group.Wait()
		if err := failed.Load(); err != nil {
			return *err
		}
		return nil
	}
}
