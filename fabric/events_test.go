package fabric_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/value"
)

// eventsIn formats a batch of change events as TYPE KEY BEFORE -> AFTER. A collection with events publishes its changes to the stream NAME:events.
func eventsIn(t testing.TB, batch []byte) (out []string) {
	t.Helper()
	r, m := codec.ReadMessages(batch), codec.Message{}
	for r.Next(&m) {
		e := parse(t, string(m.Payload))
		side := func(name string) string {
			doc, _ := e.Get(name)
			if doc.IsNull() {
				return ""
			}
			if key, _ := doc.Get("_key"); key.Str() != string(m.Key) {
				t.Errorf("%s of %s is the document %s", name, m.Key, key)
			}
			return string(value.AppendJSON(nil, doc.Without("_key")))
		}
		typ, _ := e.Get("type")
		if key, _ := e.Get("key"); key.Str() != string(m.Key) || !m.JSON {
			t.Errorf("the message with the key %s is %s", m.Key, m.Payload)
		}
		out = append(out, eventText(typ.Str(), string(m.Key), side("before"), side("after")))
	}
	return out
}

func eventText(typ, key, before, after string) string {
	return fmt.Sprintf("%s %s %s -> %s", typ, key, before, after)
}

// eventsOf reads all events of a collection, by transaction.
func (r *replica) eventsOf(collection string) map[clock.Stamp][]string {
	r.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	in, ok := v.Collection(collection + ":events")
	if !ok {
		r.t.Fatalf("%s has no stream of %s", r.name, collection)
	}
	out := map[clock.Stamp][]string{}
	if err := v.Batches(in, 0, func(b fabric.Batch) bool {
		if _, twice := out[b.Stamp]; twice {
			r.t.Errorf("%s has the events of %s twice", r.name, b.Stamp)
		}
		out[b.Stamp] = eventsIn(r.t, b.Data)
		return true
	}); err != nil {
		r.t.Fatal(err)
	}
	return out
}

// randomWrites commits random writes and returns the expected events, derived from local reads before and after the commit.
func (r *replica) randomWrites(rng *rand.Rand, number int) (clock.Stamp, []string) {
	r.t.Helper()
	var writes []fabric.Write
	var keys, before []string
	for i := range 1 + rng.IntN(4) {
		key := fmt.Sprint("k", rng.IntN(6))
		doc := value.Object(value.Member{Name: fmt.Sprint("f", rng.IntN(3)), Value: value.Int(int64(number*10 + i%2))})
		w := fabric.NewWrite([]fabric.WriteOp{fabric.Upsert, fabric.UpsertPatch, fabric.Remove}[rng.IntN(3)], "docs", key, doc)
		w.IgnoreAbsent = true
		writes = append(writes, w)
		if !slices.Contains(keys, key) {
			keys, before = append(keys, key), append(before, r.text("docs", key))
		}
	}
	receipt, err := r.try(fabric.Transaction{Writes: writes})
	if err != nil {
		r.t.Fatal(err)
	}
	r.seal()
	r.sync()
	var events []string
	for i, key := range keys {
		after := r.text("docs", key)
		switch {
		case before[i] == after:
		case before[i] == "":
			events = append(events, eventText("insert", key, "", after))
		case after == "":
			events = append(events, eventText("remove", key, before[i], ""))
		default:
			events = append(events, eventText("update", key, before[i], after))
		}
	}
	return receipt.Stamp, events
}

// TestEachChangeIsPublishedOnce checks that each committed change appears exactly once in the event stream of every location.
func TestEachChangeIsPublishedOnce(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 17))
			var all []*replica
			for i := range 2 + int(seed%2) {
				all = append(all, newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i)))
			}
			all[0].found()
			all[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2, Events: true}, map[string]value.Value{"f2": parse(t, `{"type":"counter"}`)}))
			all[0].join(all[1:]...)
			want, eventCount := map[clock.Stamp][]string{}, 0
			for n := range 150 {
				r := all[rng.IntN(len(all))]
				r.wall += int64(rng.IntN(200))
				switch rng.IntN(10) {
				case 0:
					r.learn(all) // tells r which writes all replicas have
					r.upkeep()
				case 1:
					r.crash()
				case 2, 3, 4:
					r.pull(all[rng.IntN(len(all))], all[rng.IntN(len(all))].self, 1+rng.IntN(10))
				default:
					if stamp, events := r.randomWrites(rng, n); len(events) > 0 {
						want[stamp] = events
						eventCount += len(events)
					}
				}
			}
			exchange(all)
			for _, r := range all {
				got := r.eventsOf("docs")
				for stamp, events := range want {
					if !slices.Equal(got[stamp], events) {
						t.Errorf("%s: the events of %s are %q, want %q", r.name, stamp, got[stamp], events)
					}
					delete(got, stamp)
				}
				if len(got) > 0 {
					t.Errorf("%s has events that nobody made: %q", r.name, got)
				}
			}
			if eventCount < 50 {
				t.Errorf("little happened: %d events", eventCount)
			}
		})
	}
}

// removeExpired removes the expired documents whose expiry event this replica must publish.
func (r *replica) removeExpired() {
	r.t.Helper()
	for more := true; more; {
		var writes []fabric.Write
		var err error
		if writes, more, err = r.core.Streams().ExpiryRemovals(r.wall); err != nil {
			r.t.Fatal(err)
		}
		if len(writes) > 0 {
			r.must(writes...)
		}
	}
}

// TestExpiryIsPublishedOnce expects one expiry event per document, whichever locations wrote it.
func TestExpiryIsPublishedOnce(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2, Model: "KV", Expires: true, Events: true}, nil))
	a.join(b)
	soon := func(n int) string { return fmt.Sprintf(`{"expireAt":%d,"value":%d}`, wallBase/1000+10, n) }
	a.must(write(t, fabric.Insert, "kv", "a", soon(1)), write(t, fabric.Insert, "kv", "both", soon(1)), write(t, fabric.Insert, "kv", "again", soon(1)))
	exchange(all)
	b.must(write(t, fabric.Insert, "kv", "b", soon(2)), write(t, fabric.Upsert, "kv", "both", soon(2)))
	exchange(all)
	for _, r := range all {
		r.wall += 20_000
		r.renew() // raises the durable upper bound of r's timestamps
	}
	a.must(write(t, fabric.Insert, "kv", "again", `{"value":3}`)) // overwrites an expired document that is not yet removed
	for range 3 {
		for _, r := range all {
			r.learn(all)
			r.upkeep()
			r.removeExpired()
		}
		exchange(all)
	}
	want := []string{"expire a " + soon(1) + " -> ", "expire again " + soon(1) + " -> ", "expire b " + soon(2) + " -> ", "expire both " + soon(2) + " -> ",
		`insert again  -> {"value":3}`}
	for _, r := range all {
		var got []string
		for stamp, events := range r.eventsOf("kv") {
			if stamp.Time.Millis() >= wallBase+10_000 {
				got = append(got, events...)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", r.name, got, want)
		}
		r.digest(r.wall)
	}
}

// Documents survive if a partitioned location extends their lifetime before they expire, or before it learns of their expiry.
func TestConcurrentExtensionPreventsExpiry(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2, Model: "KV", Expires: true, Events: true}, nil))
	a.join(b)
	at := func(seconds int) string { return fmt.Sprintf(`{"expireAt":%d}`, wallBase/1000+int64(seconds)) }
	a.must(write(t, fabric.Insert, "kv", "soon", at(10)), write(t, fabric.Insert, "kv", "late", at(1000)), write(t, fabric.Insert, "kv", "gone", at(10)))
	exchange(all)
	a.wall += 1000
	a.must(write(t, fabric.Update, "kv", "late", at(-1000)))
	b.wall += 2000
	b.must(write(t, fabric.Update, "kv", "soon", at(2000)), write(t, fabric.Update, "kv", "late", at(2000)))
	for range 3 {
		a.wall += 20_000
		a.renew()
		a.learn(all)
		a.upkeep()
		a.removeExpired()
	}
	for range 3 {
		exchange(all)
		for _, r := range all {
			r.wall = a.wall
			r.renew()
			r.learn(all)
			r.upkeep()
			r.removeExpired()
		}
	}
	exchange(all)
	for _, r := range all {
		for key, want := range map[string]string{"soon": at(2000), "late": at(2000), "gone": ""} {
			if got := r.text("kv", key); got != want {
				t.Errorf("%s has %s as %q, want %q", r.name, key, got, want)
			}
		}
		expired := 0
		for _, events := range r.eventsOf("kv") {
			for _, e := range events {
				if strings.HasPrefix(e, "expire ") {
					expired++
				}
			}
		}
		if expired != 1 {
			t.Errorf("%s has %d expiries, want that of one document", r.name, expired)
		}
	}
}

// TestEventsOnAndOff enables and disables events on an existing collection.
func TestEventsOnAndOff(t *testing.T) {
	t.Parallel()
	f := openWithFeatureLevel(t, nil)
	defer func() { _ = f.Close() }()
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "docs", Type: 2}, nil); err != nil {
		t.Fatal(err)
	}
	put := func(key, doc string) {
		t.Helper()
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Upsert, "docs", key, doc)}}); err != nil {
			t.Fatal(err)
		}
	}
	setEvents := func(on bool) {
		t.Helper()
		if err := f.SchemaUpdate(t.Context(), fabric.SetProperties("docs", fabric.Properties{Events: &on, WallMs: time.Now().UnixMilli()})); err != nil {
			t.Fatal(err)
		}
	}
	check := func(want ...string) {
		t.Helper()
		in, ok := f.Collection("docs:events")
		if !ok {
			t.Fatal("there is no stream")
		}
		v := f.View()
		defer func() { _ = v.Close() }()
		var got []string
		if err := v.Batches(in, 0, func(b fabric.Batch) bool { got = append(got, eventsIn(t, b.Data)...); return true }); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the stream has %q, want %q", got, want)
		}
	}
	put("a", `{"n":1}`)
	setEvents(true)
	put("a", `{"n":2}`)
	put("a", `{"n":2}`)
	check(`update a {"n":1} -> {"n":2}`)
	setEvents(true)
	if err := f.Truncate(t.Context(), "docs"); err != nil {
		t.Fatal(err)
	}
	check(`update a {"n":1} -> {"n":2}`, `remove a {"n":2} -> `)
	for what, err := range map[string]error{
		"publishing": func() error {
			_, err := f.Commit(t.Context(), fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: "docs:events", Batch: batchOf("x")}}})
			return err
		}(),
		"dropping":   f.SchemaUpdate(t.Context(), fabric.DropCollection("docs:events")),
		"compaction": f.SchemaUpdate(t.Context(), fabric.SetStream("docs:events", fabric.StreamChange{Compact: new(true)}, 0)),
	} {
		if fabric.CodeOf(err) != fabric.BadArgument {
			t.Errorf("%s: %v", what, err)
		}
	}
	if week := 7 * 24 * time.Hour; f.SchemaUpdate(t.Context(), fabric.SetStream("docs:events", fabric.StreamChange{Retention: &week}, time.Now().UnixMilli())) != nil {
		t.Error("the retention cannot be changed")
	} else if in, _ := f.Collection("docs:events"); in.Stream.EffectiveRetention() != week {
		t.Errorf("the retention is %s", in.Stream.EffectiveRetention())
	}
	check(`update a {"n":1} -> {"n":2}`, `remove a {"n":2} -> `)
	setEvents(false)
	if _, ok := f.Collection("docs:events"); ok {
		t.Error("the stream is still there")
	}
	put("a", `{"n":3}`)
	setEvents(true)
	check()
	put("b", `{}`)
	check(`insert b  -> {}`)
	if err := f.SchemaUpdate(t.Context(), fabric.DropCollection("docs")); err != nil {
		t.Fatal(err)
	}
	if _, ok := f.Collection("docs:events"); ok {
		t.Error("the stream outlives its collection")
	}
}

// Replica b changes the retention of events while a concurrently turns them off.
func TestConcurrentRetentionChangeDoesNotReenableEvents(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "docs", Type: 2, Events: true}, nil))
	a.join(b)
	setEvents := func(on bool) {
		a.mustSchema(fabric.SetProperties("docs", fabric.Properties{Events: &on, WallMs: a.wall}))
	}
	setEvents(false)
	b.wall += 1000
	week := 7 * 24 * time.Hour
	b.mustSchema(fabric.SetStream("docs:events", fabric.StreamChange{Retention: &week}, b.wall))
	exchange(all)
	stream := func(r *replica) (*fabric.Collection, bool) {
		v := r.core.NewView(r.wall)
		defer func() { _ = v.Close() }()
		return v.Collection("docs:events")
	}
	for _, r := range all {
		if _, there := stream(r); there {
			t.Errorf("%s has the stream again", r.name)
		}
	}
	setEvents(true)
	exchange(all)
	for _, r := range all {
		if in, there := stream(r); !there || in.Stream.EffectiveRetention() != schema.DefaultRetention {
			t.Errorf("%s lacks the stream, or its retention is not the default: %+v", r.name, in)
		}
	}
}

// When a location is forcibly removed (evicted), its unreplicated writes can be salvaged and committed again at another
// location. Such a write publishes its event exactly once.
func TestSalvagedWritePublishesOneEvent(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) {
		if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "docs", Type: 2, Events: true}, nil); err != nil {
			t.Fatal(err)
		}
	})
	after := w.evicted.Seen().At(2)
	if _, err := w.evicted.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Insert, "docs", "a", `{"n":1}`)}}); err != nil {
		t.Fatal(err)
	}
	if outcomes := w.recommitAfter(after); !slices.Equal(outcomes, []fabric.RecommitOutcome{fabric.RecommitDone}) {
		t.Errorf("the outcome is %v", outcomes)
	}
	v := w.survivor.View()
	defer func() { _ = v.Close() }()
	if n, err := v.Count("docs:events"); n != 1 || err != nil {
		t.Errorf("%d events, %v", n, err)
	}
}

// Truncation and expiry split their removals when these exceed the size limit of a transaction.
func TestLargeRemovalsAreSplit(t *testing.T) {
	t.Parallel()
	limits := fabric.Limits{BatchBytes: 2000}
	f := inMemory(t, limits)
	if _, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "docs", Type: 2, Events: true}, nil); err != nil {
		t.Fatal(err)
	}
	r := newReplica(t, "r", 1)
	r.limits = limits
	r.open()
	r.found()
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2, Model: "KV", Expires: true, Events: true, Local: true}, nil))
	long := strings.Repeat("x", 300)
	for i := range 20 {
		if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Insert, "docs", fmt.Sprint(i), `{"v":"`+long+`"}`)}}); err != nil {
			t.Fatal(err)
		}
		r.must(write(t, fabric.Insert, "kv", fmt.Sprint(i), fmt.Sprintf(`{"expireAt":%d,"value":%q}`, wallBase/1000+10, long)))
	}
	if err := f.Truncate(t.Context(), "docs"); err != nil {
		t.Fatal(err)
	}
	v := f.View()
	defer func() { _ = v.Close() }()
	if n, err := v.Count("docs:events"); n != 40 || err != nil {
		t.Errorf("%d events of the truncated collection, want 40: %v", n, err)
	}
	r.wall += 20_000
	r.renew()
	r.upkeep()
	r.removeExpired()
	expired := 0
	for _, events := range r.eventsOf("kv") {
		for _, e := range events {
			if strings.HasPrefix(e, "expire ") {
				expired++
			}
		}
	}
	if expired != 20 {
		t.Errorf("%d expiries were published, want 20", expired)
	}
}
