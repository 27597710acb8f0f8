package ratelimit

import (
	"encoding/json"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

var ann = Key{Tenant: "t", Fabric: "f", Name: "ann"}

func mustAdmit(t testing.TB, l *Limiter, key Key, limits Limits, use Use) Permit {
	p, err := l.Admit(key, limits, use)
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
	return p
}

func wantRefused(t *testing.T, l *Limiter, limits Limits, use Use, limit string, wait time.Duration) {
	t.Helper()
	var e *metering.LimitError
	if _, err := l.Admit(ann, limits, use); !errors.As(err, &e) || e.Limit != limit || e.RetryAfter != wait {
		t.Fatalf("%#v, want %s for %s", err, limit, wait)
	}
}

func TestRateAndStreams(t *testing.T) {
	t.Parallel()
	var now time.Duration
	l, limits := New(func() time.Duration { return now }), Limits{RequestsPerSecond: 2, Streams: 1}
	stream := mustAdmit(t, l, ann, limits, Request|Stream)
	wantRefused(t, l, limits, Request|Stream, "streams", 0)
	mustAdmit(t, l, ann, limits, Request)
	wantRefused(t, l, limits, Request, "requestsPerSecond", time.Second/2)
	mustAdmit(t, l, Key{"t", "f", "ann", true, false}, limits, Request|Stream)
	now += time.Second / 2
	stream.Release()
	stream.Release()
	mustAdmit(t, l, ann, limits, Request|Stream)
	if mustAdmit(t, l, ann, limits, Stream|Forced).Account.CheckStreams() == nil || l.Refused() != [...]uint64{1, 0, 2} {
		t.Errorf("refusals: %v", l.Refused())
	}
}

func TestQueryTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clock := env.RealClock()
		l, limits := New(clock.Monotonic), Limits{QueryMillisPerSecond: 100}
		m := metering.New(metering.Config{Cores: 1, Now: clock.Monotonic, Timer: clock.Timer})
		account := mustAdmit(t, l, ann, limits, Request).Account
		w := metering.Work{Budget: account}
		if err := m.Begin(t.Context(), &w, "t", metering.Queries); err != nil {
			t.Fatal(err)
		}
		began, turn := clock.Monotonic(), w.Turn(true)
		for range 300 {
			since := clock.Monotonic()
			time.Sleep(10 * time.Millisecond)
			w.Exclude(turn.GiveWay(t.Context(), since) - since)
		}
		if took := (clock.Monotonic() - began).Round(time.Second); took != 20*time.Second || account.CheckDebt() != nil {
			t.Errorf("3 s of work took %s, want 1 s as a burst and the rest at a tenth", took)
		}
		time.Sleep(2 * time.Second)
		m.End(&w)
		wantRefused(t, l, limits, Request, "queryMillisPerSecond", 18*time.Second)
		if account.CheckDebt() == nil {
			t.Error("open streams may continue although the budget is overdrawn")
		}
		mustAdmit(t, l, ann, Limits{QueryMillisPerSecond: 200}, Request)
		account.Charge(time.Hour)
		if account.SetLimits(Limits{}); account.Charge(time.Hour) != 0 || account.CheckDebt() != nil {
			t.Error("a removed limit still applies to open streams")
		}
	})
}

// A flood of distinct end users (subjects) keeps the limiter's memory bounded, and does not reset an exhausted account.
func TestFloodOfSubjects(t *testing.T) {
	t.Parallel()
	l, limits := New(func() time.Duration { return 0 }), Limits{RequestsPerSecond: 2}
	visit := func(key Key) {
		p := mustAdmit(t, l, key, limits, Request)
		p.Release()
	}
	visit(ann)
	visit(ann)
	for i := range 3 * shards * maxIdlePerShard {
		visit(Key{Name: strconv.Itoa(i)})
	}
	for i := range l.shards {
		if n := len(l.shards[i].accounts); n > 2*maxIdlePerShard {
			t.Fatalf("%d accounts in a shard", n)
		}
	}
	wantRefused(t, l, limits, Request, "requestsPerSecond", time.Second/2)
}

func TestStoredLimits(t *testing.T) {
	t.Parallel()
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	var now time.Duration
	writer, other := New(func() time.Duration { return 0 }), New(func() time.Duration { return now })
	for _, want := range []Limits{{}, {Streams: 9}, {}, {1, 2, 3}} {
		if err := writer.Put(t.Context(), f, want); err != nil {
			t.Fatal(err)
		}
		now += settingsTTL
		for _, l := range []*Limiter{writer, other} {
			if got, err := l.ReadCached(t.Context(), f); got != want || err != nil {
				t.Errorf("%v, %v, want %v", got, err, want)
			}
		}
	}
	doc, _, _ := f.Get(t.Context(), reserved.EndUsers, ":limits")
	if string(doc.Text) != `{"queryMillisPerSecond":2,"requestsPerSecond":1,"streams":3,"version":1}` {
		t.Errorf("the stored format has changed: %s", doc.Text)
	}
}

// BenchmarkAdmitNewSubjects admits each subject once, while no bucket refills.
func BenchmarkAdmitNewSubjects(b *testing.B) {
	l := New(func() time.Duration { return 0 })
	for i := 0; b.Loop(); i++ {
		p := mustAdmit(b, l, Key{Name: strconv.Itoa(i)}, Limits{RequestsPerSecond: 10}, Request)
		p.Release()
	}
}

func TestLinkedMachinesShareAccounts(t *testing.T) {
	t.Parallel()
	now := func() time.Duration { return time.Hour }
	left, middle, right := New(now), New(now), New(now)
	key, limits := Key{Name: "ann", Shared: true}, Limits{RequestsPerSecond: 1, Streams: 1}
	mustAdmit(t, left, key, limits, Stream) // before the link
	up, fromLeft, toRight, down := left.Link(), middle.Link(), middle.Link(), right.Link()
	mustAdmit(t, left, key, limits, Request)
	mustAdmit(t, left, ann, limits, Request|Stream)
	report := up.Report()
	const sample = `{"Limits":{"requestsPerSecond":1,"streams":1},"Requests":1000000000,"Streams":1}`
	if text, _ := json.Marshal(report[key.sharedID()]); len(report) != 1 || string(text) != sample {
		t.Fatalf("%d accounts, %s", len(report), text)
	}
	fromLeft.Apply(report)
	down.Apply(toRight.Report())
	for _, use := range []Use{Request, Stream} {
		if _, err := right.Admit(key, limits, use); err == nil {
			t.Errorf("use %d was admitted twice", use)
		}
	}
	if echo := fromLeft.Report(); len(echo) > 0 {
		t.Error(echo)
	}
	fromLeft.Close()
	down.Apply(toRight.Report())
	mustAdmit(t, right, key, limits, Stream)
}
