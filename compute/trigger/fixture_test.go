package trigger_test

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// location is a fabric in memory with the real compute.Database, in virtual time. Its functions are written in Go, because the
// JavaScript engine cannot run in virtual time.
type location struct {
	*testing.T
	fabric  *fabric.Fabric
	service *api.Service
	streams *partition.Coordinator
	stop    func()   // stops the triggers
	code    sync.Map // the goFunction for each source text
}

// goFunction stands in for the code of a deployed function. ask makes a host call: it calls a database method with JSON arguments.
type goFunction func(event value.Value, ask func(method string, arguments ...string)) error

// inLocation runs a test at a location that runs triggers and has the streams "in" and "out".
func inLocation(t *testing.T, test func(l *location)) {
	synctest.Test(t, func(t *testing.T) {
		machine, l := env.Real(), &location{T: t}
		var err error
		l.fabric, err = fabric.Open(fabric.Config{Name: api.SystemFabric, DB: memory.New(memory.Options{}), Env: machine, Options: fabric.Options{Number: 1}})
		l.check(err)
		defer func() { l.check(l.fabric.Close()) }()
		l.check(l.fabric.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: api.SystemFabric, Name: "fra"}))
		rights, err := access.Open(access.Config{System: l.fabric, Clock: machine.Clock, Rand: machine.Rand, Home: "demo", CheapHashes: true})
		l.check(err)
		defer rights.Close()
		l.streams = partition.Start(partition.Config{Clock: machine.Clock, Rand: machine.Rand})
		defer l.streams.Stop()
		l.service = api.New(api.Config{Planet: stubPlanet{}, Access: rights, Env: machine, Functions: engine{code: &l.code}, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
			Delivery: func(string, string) (*partition.Coordinator, error) { return l.streams, nil }, Networks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
		defer l.service.Close()
		l.createStream(api.StreamInfo{Name: "in"})
		l.createStream(api.StreamInfo{Name: "out"})
		l.start()
		defer func() { l.stop() }()
		test(l)
	})
}

type stubPlanet struct{ api.Planet }

func (stubPlanet) Local() api.Location { return api.Location{Name: "fra"} }

func (stubPlanet) MeshState(string, string) (api.MeshState, error) { return api.MeshState{}, nil }

// engine runs the Go function that the source of a deployment names.
type engine struct {
	api.FunctionRunner
	code *sync.Map
}

func (e engine) Run(_ context.Context, f *sandbox.Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	source, err := f.Source()
	if event == nil || err != nil { // a deployment only loads the code
		return quickjs.Result{}, err
	}
	result := quickjs.Result{Value: []byte("null")}
	run, _ := e.code.Load(source)
	err = run.(goFunction)(value.Lazy(event), func(method string, arguments ...string) {
		if method == "log" {
			result.Logs = append(result.Logs, quickjs.Line{Level: "info", Text: arguments[0]})
			return
		}
		host.Ask(method, []byte("["+strings.Join(arguments, ",")+"]"))
	})
	if err != nil {
		return result, &quickjs.Error{Message: err.Error()}
	}
	return result, nil
}

func (l *location) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *location) start() {
	ctx, cancel := context.WithCancel(l.Context())
	var running sync.WaitGroup
	running.Go(func() {
		functions.Of(l.service).RunTriggers(ctx, functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams))
	})
	l.stop = func() { cancel(); running.Wait() }
}

func (l *location) rootCall() *api.Call {
	return &api.Call{Identity: access.Identity{Tenant: "demo", User: access.RootUser}, Tenant: "demo", FabricName: api.SystemFabric, Fabric: l.fabric}
}

func (l *location) createStream(info api.StreamInfo) {
	l.Helper()
	_, err := api.StreamsOf(l.service).Create(l.Context(), l.rootCall(), info)
	l.check(err)
}

// deploy deploys a function. The source only identifies it, and is the name by default.
func (l *location) deploy(d functions.DeployRequest, run goFunction) {
	l.Helper()
	if d.Source == "" {
		d.Source = d.Name
	}
	l.code.Store(d.Source, run)
	_, err := functions.Of(l.service).Deploy(l.Context(), l.rootCall(), d)
	l.check(err)
}

func (l *location) call(name, event string) error {
	_, err := functions.Of(l.service).Call(l.Context(), l.rootCall(), name, []byte(event))
	return err
}

func (l *location) publish(name string, values ...string) {
	l.Helper()
	messages := make([]api.StreamMessage, len(values))
	for i, v := range values {
		messages[i] = api.StreamMessage{Payload: []byte(v), JSON: true}
	}
	_, err := api.StreamsOf(l.service).Publish(l.Context(), l.rootCall(), name, messages)
	l.check(err)
}

// messages waits until all goroutines are blocked, and returns the payloads in a stream.
func (l *location) messages(name string) (payloads []string) {
	l.Helper()
	synctest.Wait()
	v := l.fabric.View()
	defer func() { _ = v.Close() }()
	in, ok := v.Collection(name)
	if !ok {
		l.Fatalf("there is no stream %s", name)
	}
	first, next, err := v.Bounds(in)
	l.check(err)
	l.check(stream.EachBatch(v, in, first, next, func(_ uint64, batch []delivery.Message) bool {
		for _, m := range batch {
			payloads = append(payloads, string(m.Payload))
		}
		return true
	}))
	return payloads
}

// expect compares the payloads in a stream, joined by spaces.
func (l *location) expect(name, want string) {
	l.Helper()
	if got := strings.Join(l.messages(name), " "); got != want {
		l.Fatalf("the stream %s has [%s], want [%s]", name, got, want)
	}
}

// expectOne checks that a stream has one message, which contains the texts.
func (l *location) expectOne(name string, texts ...string) {
	l.Helper()
	got := l.messages(name)
	for _, text := range texts {
		if len(got) != 1 || !strings.Contains(got[0], text) {
			l.Fatalf("the stream %s has %.1000q, want one message with %s", name, got, text)
		}
	}
}

func field(v value.Value, name string) value.Value {
	member, _ := v.Get(name)
	return member
}

// copyToOut publishes the value of each message to the stream out.
func copyToOut(event value.Value, ask func(string, ...string)) error {
	ask("publish", `"out"`, field(event, "value").String(), "{}")
	return nil
}
