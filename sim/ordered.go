package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
)

// orderedReader is a simulated client of the globally ordered change feed, which must list the same transactions in the same order at every
// location: that of their stamps (hybrid logical timestamps). It stays at one location, or moves between them.
type orderedReader struct {
	w          *world
	rng        random
	site       *site  // the simulated location at which it reads
	pinned     bool   // it never moves to another location
	token      string // where the feed resumes; "" before the first read
	startStamp string // the reader has received everything after startStamp, up to lastStamp
	lastStamp  string
	number     int
}

// globalOrder is the union of the transactions that all ordered readers have received.
type globalOrder struct {
	all     []orderedTransaction // by stamp
	readers []*orderedReader
}

// orderedTransaction is a transaction that some reader has received.
type orderedTransaction struct{ stamp, text string }

// planOrdered starts a reader at each location and one that moves.
func (w *world) planOrdered() {
	rng := w.rng // a copy, so that reading does not change the other random events
	for i := range len(w.sites) + 1 {
		r := &orderedReader{w: w, rng: rng.split(), site: w.sites[i%len(w.sites)], pinned: i < len(w.sites), number: i}
		w.order.readers = append(w.order.readers, r)
		w.after(r.rng.between(500_000, 1_500_000), r.act)
	}
}

// act may switch to another location, reads the feed there, and schedules its next call.
func (r *orderedReader) act() {
	if list := r.w.serving(); !r.pinned && len(list) > 0 && r.rng.chance(30) {
		r.site = pick(&r.rng, list)
	}
	if r.site.serves() {
		r.read()
	}
	r.w.after(r.w.shared(&r.rng, 50_000, 800_000), r.act) // shared draws a random pause, which is longer in large simulations
}

// read checks the transactions that are available. If the location has discarded the history at r.token, it starts without a token.
func (r *orderedReader) read() {
	since := r.token
	feed, err := fabric.NewOrderedReader(r.site.core, since, "")
	if codeOf(err) == fabric.HistoryGone && since != "" {
		feed, err = fabric.NewOrderedReader(r.site.core, "", "")
		since = ""
	}
	if err != nil {
		r.w.fail(check.Feeds, r.site, "following in order from %q: %v", since, err)
		return
	}
	if since == "" {
		r.startStamp = stampOf(feed.Token())
		r.lastStamp = r.startStamp
	}
	for {
		m, found, err := feed.Poll()
		if err != nil && codeOf(err) != fabric.HistoryGone {
			r.w.fail(check.Feeds, r.site, "following in order: %v", err)
		}
		if err != nil || !found {
			break
		}
		r.checkOrder(&m)
	}
	r.token, r.lastStamp = feed.Token(), max(r.lastStamp, stampOf(feed.Token()))
}

// stampOf returns the stamp in a token, as text that sorts in stamp order.
func stampOf(token string) string { return strings.TrimPrefix(token, "stable-") }

// checkOrder compares a transaction with those that all readers have received.
func (r *orderedReader) checkOrder(m *fabric.Message) {
	w := r.w
	w.count.InOrder++
	if m.Transaction <= r.lastStamp {
		w.fail(check.Feeds, r.site, "reader %d received %s after %s", r.number, m.Transaction, r.lastStamp)
	}
	var text strings.Builder
	for _, ch := range m.Changes {
		fmt.Fprintf(&text, "%s %s/%s", ch.Type, ch.Collection, ch.Key)
		for _, op := range ch.Operations {
			fmt.Fprintf(&text, " %s %v %s", op.Type, op.Path, op.Value)
		}
	}
	tx := orderedTransaction{m.Transaction, text.String()}
	i, exists := slices.BinarySearchFunc(w.order.all, tx, func(a, b orderedTransaction) int { return strings.Compare(a.stamp, b.stamp) })
	switch {
	case exists && w.order.all[i].text != tx.text:
		w.fail(check.Feeds, r.site, "%s was received as %q, but by another reader as %q", tx.stamp, tx.text, w.order.all[i].text)
	case i > 0 && w.order.all[i-1].stamp > r.lastStamp:
		w.fail(check.Feeds, r.site, "reader %d received %s after %s, but other readers received %s in between", r.number, tx.stamp, r.lastStamp, w.order.all[i-1].stamp)
	case !exists:
		w.order.all = slices.Insert(w.order.all, i, tx)
		for _, other := range w.order.readers {
			if other.startStamp < tx.stamp && tx.stamp <= other.lastStamp {
				w.fail(check.Feeds, other.site, "reader %d is at %s but never received %s", other.number, other.lastStamp, tx.stamp)
			}
		}
	}
	r.lastStamp = m.Transaction
}
