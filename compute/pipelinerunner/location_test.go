package pipelinerunner_test

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// location is a test location with one fabric in memory. It runs the pipeline p, which reports failed rows (faults) in the
// dead-letter stream p-faults.
type location struct {
	api.Planet // only the methods below are called

	t       *testing.T
	fabric  *fabric.Fabric
	service *api.Service
	streams *partition.Coordinator
	limits  atomic.Pointer[api.TenantLimits]
	log     *slog.Logger // of the next start; nil for the default
	clock   env.Clock    // likewise
	stop    func()       // stops the runner, and waits for it
}

// atLocation runs a test in a synctest bubble, which provides virtual time and fails the test if a goroutine leaks.
func atLocation(t *testing.T, test func(l *location)) {
	atLocationWith(t, func(*fabric.Config) {}, test)
}

// atLocationWith is atLocation with another configuration of the fabric.
func atLocationWith(t *testing.T, configure func(*fabric.Config), test func(l *location)) {
	synctest.Test(t, func(t *testing.T) {
		machine, l := env.Real(), &location{t: t, fabric: openFabric(t, configure)}
		users, err := access.Open(access.Config{System: l.fabric, Clock: machine.Clock, Rand: machine.Rand, Home: "demo", CheapHashes: true})
		l.check(err)
		defer users.Close()
		l.streams = partition.Start(partition.Config{Clock: machine.Clock, Rand: machine.Rand})
		l.service = api.New(api.Config{Planet: l, Access: users, Env: machine, Queries: query.New(query.Config{Clock: machine.Clock, Random: machine.Rand}),
			TenantLimits: func(string) *api.TenantLimits { return l.limits.Load() },
			Delivery:     func(_, _ string) (*partition.Coordinator, error) { return l.streams, nil }})
		defer l.service.Close()
		defer func() { l.streams.Stop() }()
		l.start()
		defer func() { l.stop() }()
		test(l)
	})
}

// openFabric opens a fabric with one location. It marks every durable write as stable (present at all locations), so that
// declared constraints become active.
func openFabric(t *testing.T, changes ...func(*fabric.Config)) *fabric.Fabric {
	compile := func(text string) (*fabric.Predicate, error) {
		p, err := predicate.Compile(text)
		if err != nil {
			return nil, err
		}
		return &fabric.Predicate{Fields: p.Fields(), Holds: p.Holds}, nil
	}
	var opened atomic.Pointer[fabric.Fabric]
	cfg := fabric.Config{Name: api.SystemFabric, DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1, Compile: compile},
		OnDurable: func() {
			if f := opened.Load(); f != nil {
				f.SetStable(f.Seen())
			}
		}}
	for _, change := range changes {
		change(&cfg)
	}
	f, err := fabric.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	opened.Store(f)
	t.Cleanup(func() { _ = f.Close() })
	if err := f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}); err != nil {
		t.Fatal(err)
	}
	return f
}

func (l *location) Local() api.Location { return api.Location{Name: "fra", Local: true} }

func (l *location) AllLocations() []api.Location { return []api.Location{l.Local()} }

func (l *location) Fabric(_, _ string) (*fabric.Fabric, error) { return l.fabric, nil }

func (l *location) ListFabrics(string) []api.FabricInfo {
	return []api.FabricInfo{{Name: api.SystemFabric}}
}

func (l *location) MeshState(_, _ string) (api.MeshState, error) {
	return api.MeshState{Names: map[clock.Origin]string{1: "fra"}, Locations: []api.Location{l.Local()}}, nil
}

func (l *location) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var runner sync.WaitGroup
	runner.Go(func() {
		runnerEnv := functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams)
		runnerEnv.Log, runnerEnv.Clock = cmp.Or(l.log, runnerEnv.Log), cmp.Or(l.clock, runnerEnv.Clock)
		pipelines.Of(l.service).Run(ctx, runnerEnv)
	})
	l.stop = func() { cancel(); runner.Wait() }
}

// advance lets virtual time pass, and waits for the work that this triggers. It advances the fabric's watermark each second, as replication would.
func (l *location) advance(d time.Duration) {
	for ; d > 0; d -= time.Second {
		time.Sleep(min(d, time.Second))
		synctest.Wait()
		l.fabric.SetWatermark(clock.TimeOf(time.Now().UnixMilli() - 1))
	}
}

func (l *location) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *location) rootCall() *api.Call {
	return &api.Call{Identity: access.Identity{Tenant: "demo", User: access.RootUser}, Tenant: "demo", FabricName: api.SystemFabric, Fabric: l.fabric}
}

// deploy deploys a program as the pipeline p.
func (l *location) deploy(program string) {
	l.t.Helper()
	_, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: program, Active: true})
	l.check(err)
}

func (l *location) dropPipeline() {
	l.t.Helper()
	l.check(pipelines.Of(l.service).Drop(l.t.Context(), l.rootCall(), "p"))
}

func (l *location) info() pipelines.Info {
	l.t.Helper()
	info, err := pipelines.Of(l.service).Get(l.t.Context(), l.rootCall(), "p")
	l.check(err)
	return info
}

func (l *location) createCollection(r api.CollectionRequest) {
	l.t.Helper()
	_, err := l.service.CreateCollection(l.t.Context(), l.rootCall(), r)
	l.check(err)
	synctest.Wait()
}

func (l *location) createStream(name string) {
	l.t.Helper()
	_, err := api.StreamsOf(l.service).Create(l.t.Context(), l.rootCall(), api.StreamInfo{Name: name})
	l.check(err)
}

func (l *location) saveQuery(name, text string) {
	l.t.Helper()
	_, err := l.service.SaveQuery(l.t.Context(), l.rootCall(), &api.SaveRequest{Name: name, Text: text})
	l.check(err)
}

// publish publishes JSON values in one batch, so that a pipeline processes them in one transaction.
func (l *location) publish(name string, values ...string) {
	l.t.Helper()
	var messages []api.StreamMessage
	for _, v := range values {
		messages = append(messages, api.StreamMessage{Payload: []byte(v), JSON: true})
	}
	_, err := api.StreamsOf(l.service).Publish(l.t.Context(), l.rootCall(), name, messages)
	l.check(err)
}

// messages returns the payloads in a stream.
func (l *location) messages(name string) (payloads []string) {
	l.t.Helper()
	v, in, err := stream.NewLog(l.fabric, name, "").Open()
	l.check(err)
	defer func() { _ = v.Close() }()
	l.check(stream.EachBatch(v, in, 0, 1<<63, func(_ uint64, messages []delivery.Message) bool {
		for _, m := range messages {
			payloads = append(payloads, string(m.Payload))
		}
		return true
	}))
	return payloads
}

// wantMessages compares the payloads in a stream, joined by spaces, with want.
func (l *location) wantMessages(name, want string) {
	l.t.Helper()
	if got := strings.Join(l.messages(name), " "); got != want {
		l.t.Errorf("%s has %.300s, want %s", name, got, want)
	}
}

// query returns the rows of a query, separated by commas.
func (l *location) query(text string) string {
	l.t.Helper()
	batch, err := l.service.Query(l.t.Context(), l.rootCall(), &api.QueryRequest{Text: text})
	l.check(err)
	return string(batch.Rows)
}

// countDocuments counts the documents of a collection, which may be a reserved one.
func (l *location) countDocuments(collection string) (n int) {
	l.t.Helper()
	v := l.fabric.View()
	defer func() { _ = v.Close() }()
	l.check(v.Each(collection, "", false, func(fabric.Document) bool { n++; return true }))
	return n
}

func parse(text string) value.Value { return value.Lazy([]byte(text)) }
