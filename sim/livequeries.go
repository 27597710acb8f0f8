package sim

import (
	"bytes"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// liveQueries checks, at one simulated location, that live queries (queries whose results a client subscribes to) miss no change. It
// caches each result, and refreshes it when live.Matcher reports a relevant change from the change feed. It periodically compares the
// cache with a full scan: a result that stays stale without such a report fails the simulation.
type liveQueries struct {
	w          *world
	rng        random
	site       *site
	core       *fabric.Core // the location's database engine; a restart replaces it
	feed       *fabric.Feed
	matcher    *live.Matcher[int]
	conditions []live.Condition // by query
	results    []string         // by query
	dirty      map[int]bool     // the queries that must run again
	staleSince map[int]int64    // by query: since when its result has been stale without a notification
}

const (
	liveCollection   = "docs"
	liveValues       = 20        // values of the field "a" that each get a query
	maxLiveStaleness = 5_000_000 // microseconds for which a result may be stale without a notification
)

// planLiveQueries opens live queries at two locations.
func (w *world) planLiveQueries() {
	rng := w.rng // a copy, so that the queries do not change the other random events
	for _, s := range w.sites[:min(2, len(w.sites))] {
		q := &liveQueries{w: w, rng: rng.split(), site: s, matcher: live.NewMatcher[int](), conditions: liveConditions(), dirty: map[int]bool{}, staleSince: map[int]int64{}}
		for i, c := range q.conditions {
			q.matcher.Add(i, live.ReadSet{Collections: map[string]live.Filter{liveCollection: {{c}}}})
		}
		q.results = make([]string, len(q.conditions))
		w.after(q.rng.between(100_000, 900_000), q.act)
	}
}

// liveConditions returns the conditions of the queries: equalities and ranges.
func liveConditions() (out []live.Condition) {
	add := func(field string, low, high value.Value) {
		out = append(out, live.Condition{Path: []string{field}, Low: value.AppendKey(nil, low), High: value.AppendKey(nil, high)})
	}
	for _, status := range statuses() {
		add("status", value.String(status), value.String(status))
	}
	for n := range int64(liveValues) {
		add("a", value.Int(n), value.Int(n))
		add("a", value.Int(n*50), value.Int(n*50+49))
	}
	add("views", value.Int(3), value.Int(5))
	return out
}

// act checks that no result has been stale for too long, and schedules its next call.
func (q *liveQueries) act() {
	defer q.w.after(q.rng.between(50_000, 600_000), q.act)
	if !q.site.serves() {
		return
	}
	if q.core != q.site.core {
		q.openFeed()
	}
	if q.feed == nil {
		return // openFeed has recorded the failure
	}
	q.drainFeed()
	for i, current := range q.run() {
		staleSince, wasStale := q.staleSince[i]
		switch {
		case q.dirty[i], q.results[i] == current, q.site.timing.bad: // timing.bad: the location distrusts its clock
			delete(q.staleSince, i)
			if q.dirty[i] {
				q.results[i] = current
			}
		case !wasStale: // a read sees commits before they are durable, and the feed reports them only afterwards
			q.staleSince[i] = q.w.now
		case q.w.now-staleSince > maxLiveStaleness:
			q.w.fail(check.Feeds, q.site, "live query %d was not notified that its result changed from %.200q to %.200q", i, q.results[i], current)
			q.results[i] = current
		}
	}
	clear(q.dirty)
}

// openFeed follows the changes from now on. Earlier ones are unknown, so all queries run again.
func (q *liveQueries) openFeed() {
	now, err := fabric.ParseToken("now")
	if err == nil {
		q.feed, err = q.site.core.ChangesOnly(now, q.matcher.HasReaders)
	}
	if err != nil {
		q.w.fail(check.Feeds, q.site, "following from now: %v", err)
		return
	}
	q.core = q.site.core
	q.matcher.ForEach(q.markDirty)
}

func (q *liveQueries) markDirty(query int) { q.dirty[query] = true }

func (q *liveQueries) drainFeed() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // a feed returns available messages before it checks the context
	for {
		m, err := q.feed.Next(ctx)
		switch code := codeOf(err); {
		case err == nil:
		case code == fabric.HistoryGone:
			q.openFeed()
			return
		default:
			if !errors.Is(err, context.Canceled) {
				q.w.fail(check.Feeds, q.site, "following changes: %v", err)
			}
			return
		}
		for i := range m.Changes {
			c := &m.Changes[i]
			change := live.Change{Collection: c.Collection, Key: c.Key, Before: c.Before, After: c.Document, BeforeUnknown: c.Before == nil}
			if q.w.mutant == "unseen-leavers" { // injected bug: miss the documents that leave a result
				change.Before, change.BeforeUnknown = nil, false
			}
			q.matcher.Match(&change, q.markDirty)
		}
	}
}

// run returns the results of all queries: the documents of each, in the order of their keys.
func (q *liveQueries) run() []string {
	v := q.site.core.NewView(q.site.wall())
	defer func() { _ = v.Close() }()
	found := make([][]byte, len(q.conditions))
	if _, exists := v.Collection(liveCollection); exists {
		var text, key []byte
		if err := v.Each(liveCollection, "", false, func(d fabric.Document) bool {
			text = d.AppendServed(text[:0])
			document, keyField := value.Lazy(text), ""
			for i, c := range q.conditions {
				if c.Path[0] != keyField { // neighbouring conditions share their field
					field, _ := document.Get(c.Path[0])
					key, keyField = value.AppendKey(key[:0], field), c.Path[0]
				}
				if bytes.Compare(c.Low, key) <= 0 && bytes.Compare(key, c.High) <= 0 {
					found[i] = append(append(found[i], '\n'), text...)
				}
			}
			return true
		}); err != nil {
			q.w.fail(check.Feeds, q.site, "reading %s: %v", liveCollection, err)
		}
	}
	out := make([]string, len(found))
	for i, documents := range found {
		out[i] = string(documents)
	}
	return out
}
