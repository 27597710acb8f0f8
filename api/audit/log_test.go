package audit

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

var errUnavailable = errors.New("away")

// fixture is an audit log whose fabric a test can make unavailable.
type fixture struct {
	*Log
	fabric      *fabric.Fabric
	unavailable atomic.Bool
	reports     atomic.Int64
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	e := env.Real()
	f, err := fabric.Open(fabric.Config{Name: "_system", DB: memory.New(memory.Options{}), Env: e, Options: fabric.Options{Number: 1}})
	if err == nil {
		err = f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "_system", Name: "fra"})
	}
	if err != nil {
		t.Fatal(err)
	}
	w := &fixture{fabric: f}
	w.Log = New(Config{Clock: e.Clock, Location: "fra", Retention: time.Hour, LocationMs: e.Clock.WallMs, Random: e.Rand.Uint64, OnFailure: func(uint64, error) { w.reports.Add(1) }, System: func(string) (*fabric.Fabric, error) {
		if w.unavailable.Load() {
			return nil, errUnavailable
		}
		return f, nil
	}})
	return w
}

func (w *fixture) shutdown(t *testing.T) {
	t.Helper()
	w.Close()
	if err := w.fabric.Close(); err != nil {
		t.Error(err)
	}
}

func (w *fixture) read(t *testing.T) []value.Value {
	t.Helper()
	w.Flush(t.Context())
	v := w.fabric.View()
	list, err := Read(v, Query{Limit: 100_000}, func() error { return nil })
	if err = errors.Join(err, v.Close()); err != nil {
		t.Fatal(err)
	}
	return list
}

func eventCount(entry value.Value) int64 {
	v, _ := entry.Get("count")
	n, _ := v.Int64()
	return max(n, 1)
}

// A flood of refusals fills neither the disk nor the memory, and each refusal is counted.
func TestFloodOfRefusalsIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		defer w.shutdown(t)
		const minutes, perMinute = 5, 3000
		for range minutes {
			for i := range perMinute {
				w.Record(Entry{Status: 401, Operation: "getDocument", Address: fmt.Sprintf("10.0.%d.%d", i/250, i%250)})
			}
			w.Flush(t.Context())
			time.Sleep(time.Minute)
		}
		list, sum := w.read(t), int64(0)
		for _, e := range list {
			sum += eventCount(e)
		}
		if maxEntries := Burst + (minutes+1)*(Refill+1); len(list) > maxEntries || len(list) < Burst || sum != minutes*perMinute {
			t.Errorf("%d entries, at most %d, of %d refusals", len(list), maxEntries, sum)
		}
	})
}

// Entries wait in a bounded queue until they can be written. Dropped entries are counted and reported.
func TestQueueIsBoundedWhileFabricIsUnavailable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		defer w.shutdown(t)
		w.unavailable.Store(true)
		for i := range maxQueued + 300 {
			w.Record(Entry{Status: 200, Operation: "createUser", Name: fmt.Sprint(i)})
		}
		time.Sleep(30 * time.Minute)
		if n := w.reports.Load(); n < 25 || n > 32 {
			t.Errorf("%d reports in half an hour", n)
		}
		w.unavailable.Store(false)
		time.Sleep(retryDelay)
		list, c := w.read(t), w.Counters()
		if uint64(len(list)) != c.Written || c.Lost == 0 || c.Failed == 0 || len(list)+int(c.Lost) != maxQueued+300 {
			t.Errorf("%d entries, %+v", len(list), c)
		}
		for i, e := range list {
			if name, _ := e.Get("name"); name.Str() != fmt.Sprint(i) && i < maxQueued {
				t.Fatalf("entry %d is %s", i, e)
			}
		}
	})
}

// Close flushes the pending entries with their counts. Entries that it cannot write are counted as lost and reported.
func TestClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		for range 5 {
			w.Record(Entry{Status: 403, User: "ann"})
		}
		w.Close()
		if list := w.read(t); len(list) != 1 || eventCount(list[0]) != 5 {
			t.Errorf("left: %v", list)
		}
		w.Record(Entry{Status: 200})
		if c := w.Counters(); c.Lost != 1 {
			t.Errorf("after Close: %+v", c)
		}
		w.shutdown(t)
		w = newFixture(t)
		w.unavailable.Store(true)
		w.Record(Entry{Status: 200})
		w.shutdown(t)
		if c := w.Counters(); c.Lost != 1 || w.reports.Load() == 0 {
			t.Errorf("fabric unavailable during Close: %+v, %d reports", c, w.reports.Load())
		}
	})
}

// Entries expire after the retention period, and the writer goroutine stops when it is idle.
func TestEntriesExpireAndIdleWriterStops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		defer w.shutdown(t)
		if list := w.read(t); len(list) != 0 {
			t.Errorf("at first: %v", list)
		}
		w.Record(Entry{Status: 200, Operation: "signIn", Coalesce: true})
		if list := w.read(t); len(list) != 1 {
			t.Errorf("after one: %v", list)
		}
		time.Sleep(2 * time.Minute)
		w.mu.Lock()
		if w.running {
			t.Error("the idle writer is still running")
		}
		w.mu.Unlock()
		time.Sleep(time.Hour)
		if list := w.read(t); len(list) != 0 {
			t.Errorf("after the retention period: %v", list)
		}
	})
}

// A tenant whose fabric is unavailable does not cause the loss of other tenants' entries.
func TestUnavailableTenantDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		defer w.shutdown(t)
		find := w.cfg.System
		w.cfg.System = func(tenant string) (*fabric.Fabric, error) {
			if tenant == "full" {
				return nil, errUnavailable
			}
			return find(tenant)
		}
		for range maxQueued {
			w.Record(Entry{Tenant: "full", Status: 200})
		}
		time.Sleep(time.Second)
		for range maxQueued {
			w.Record(Entry{Tenant: "full", Status: 200})
		}
		w.Record(Entry{Tenant: "other", Status: 200, Operation: "createUser"})
		time.Sleep(time.Second)
		if c := w.Counters(); c.Written != 1 {
			t.Errorf("while one tenant is unavailable: %+v", c)
		}
		w.Record(Entry{Tenant: "full", Status: 200})
		w.Record(Entry{Tenant: "other", Status: 200, Operation: "removeUser"})
		w.Close()
		if c := w.Counters(); c.Written != 2 {
			t.Errorf("at the end: %+v", c)
		}
	})
}
