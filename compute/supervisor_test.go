package compute_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

const definitions = "definitions"

var errBroken = errors.New("broken")

// fixture is a supervisor with one task for each document of a collection. It records what happens as events.
type fixture struct {
	*testing.T
	fabric     *fabric.Fabric
	supervisor *compute.Supervisor
	stop       func()

	mu     sync.Mutex
	events []string
	broken map[string]bool // events that fail
}

func supervise(t *testing.T) *fixture {
	machine := env.Real()
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: machine, Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	x := &fixture{T: t, fabric: f, broken: map[string]bool{}}
	t.Cleanup(func() { x.check(f.Close()) })
	x.check(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "fra"}))
	x.supervisor = compute.NewSupervisor(compute.SupervisorConfig{Fabric: f, Definitions: definitions, Kind: "task", Tasks: x.tasks,
		Backoff: backoff.Policy{Min: time.Second, Max: 4 * time.Second}, Clock: machine.Clock, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { x.supervisor.Run(ctx) })
	x.stop = func() { cancel(); running.Wait() }
	t.Cleanup(x.stop)
	x.expect("list")
	x.create(definitions)
	x.expect("list")
	return x
}

func (x *fixture) check(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *fixture) create(collection string) {
	x.Helper()
	_, err := x.fabric.CreateCollection(x.Context(), fabric.CollectionSpec{Name: collection, Type: fabric.DocumentCollection}, nil)
	x.check(err)
}

func (x *fixture) write(op fabric.WriteOp, collection, key string, version int64) {
	x.Helper()
	doc := value.Object(value.Member{Name: "version", Value: value.Int(version)})
	_, err := x.fabric.Commit(x.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(op, collection, key, doc)}})
	x.check(err)
}

func (x *fixture) record(event string) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.events = append(x.events, event); x.broken[event] {
		return errBroken
	}
	return nil
}

func (x *fixture) setBroken(event string, broken bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.broken[event] = broken
}

// expect compares the events since the last call, without letting time pass.
func (x *fixture) expect(want ...string) {
	x.Helper()
	synctest.Wait()
	x.mu.Lock()
	defer x.mu.Unlock()
	if !slices.Equal(x.events, want) {
		x.Fatalf("the events are [%s], want [%s]", strings.Join(x.events, ", "), strings.Join(want, ", "))
	}
	x.events = nil
}

func (x *fixture) tasks(context.Context) (tasks []compute.Task, err error) {
	v := x.fabric.View()
	defer func() { _ = v.Close() }()
	if _, exists := v.Collection(definitions); !exists {
		return nil, x.record("list")
	}
	err = v.Each(definitions, "", false, func(d fabric.Document) bool {
		version, _ := value.Lazy(d.Text).Get("version")
		id := fmt.Sprint(d.Key, version)
		run := func(ctx context.Context, clearFailure func()) error {
			if err := x.record("start " + id); err != nil {
				return err
			}
			clearFailure()
			<-ctx.Done()
			return x.record("stop " + id)
		}
		tasks = append(tasks, compute.Task{Name: strings.Clone(d.Key), Version: id, Run: run, Cleanup: func(context.Context) error { return x.record("clean " + id) }})
		return true
	})
	return tasks, errors.Join(err, x.record("list"))
}

func TestSupervisorFollowsDefinitions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := supervise(t)
		x.write(fabric.Upsert, definitions, "a", 1)
		x.expect("list", "start a1")
		x.write(fabric.Upsert, definitions, "b", 1)
		x.expect("list", "start b1")
		x.write(fabric.Upsert, definitions, "a", 2)
		x.expect("list", "stop a1", "clean a1", "start a2")
		x.write(fabric.Remove, definitions, "b", 0)
		x.expect("list", "stop b1", "clean b1")

		x.create("other")
		x.expect("list")
		_, err := x.fabric.CreateCollection(x.Context(), fabric.CollectionSpec{Name: "local", Type: fabric.DocumentCollection, Local: true}, nil)
		x.check(err)
		x.expect("list")
		x.write(fabric.Upsert, "other", "a", 3)
		time.Sleep(time.Hour)
		x.expect()

		x.stop()
		x.expect("stop a2")
	})
}

func TestSupervisorRestartsWithBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := supervise(t)
		x.setBroken("start a1", true)
		x.write(fabric.Upsert, definitions, "a", 1)
		x.expect("list", "start a1")
		for _, seconds := range []time.Duration{1, 2, 4, 4} {
			if err := x.supervisor.Status("a"); !errors.Is(err, errBroken) {
				t.Fatalf("the status is %v, want %v", err, errBroken)
			}
			time.Sleep(seconds*time.Second - time.Nanosecond)
			x.expect()
			time.Sleep(time.Nanosecond)
			x.expect("start a1")
		}
		x.setBroken("start a1", false)
		time.Sleep(time.Minute)
		x.expect("start a1")
		x.check(x.supervisor.Status("a"))
	})
}

func TestSupervisorRepeatsFailedListingsAndCleanups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := supervise(t)
		x.write(fabric.Upsert, definitions, "a", 1)
		x.expect("list", "start a1")
		x.setBroken("list", true)
		x.setBroken("clean a1", true)
		x.write(fabric.Remove, definitions, "a", 0)
		x.expect("list")
		x.setBroken("list", false)
		time.Sleep(time.Second)
		x.expect("list", "stop a1", "clean a1")
		time.Sleep(2 * time.Second)
		x.expect("list", "clean a1")

		x.write(fabric.Upsert, definitions, "a", 1) // the task needs its state again
		x.expect("list", "start a1")
		time.Sleep(time.Hour)
		x.expect()
	})
}
