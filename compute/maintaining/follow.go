package maintaining

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/dispatch"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Limits of one step of the upkeep.
const (
	stepDocuments = 1000
	stepBytes     = 4 << 20
	stepWrites    = 20_000 // of one document too
	// restless is after how many groups of commits without a change of the source the place in the log is stored all the same, so that
	// a restart does not ask for more history than there is.
	restless = 10_000
)

// document is one that has changed: its text as queries see it, nil when there is none any more.
type document struct {
	key  string
	text []byte
}

// place is how far the upkeep has come. It is stored with the rows.
type place struct {
	at       string // in the log
	building string // a phase of the build, "" once that is over
	after    string // the key up to which the phase has come
	sweep    bool   // there may be rows of documents that are gone
}

// The phases of a build.
const (
	reading  = "reading"  // all documents of the source are taken in
	sweeping = "sweeping" // what is remembered of documents that are gone goes
)

const placeKey = "p"

func (p *place) value(left map[string]string) value.Value {
	out := make([]value.Member, 0, len(left))
	for _, what := range slices.Sorted(maps.Keys(left)) {
		out = append(out, value.Member{Name: what, Value: value.String(left[what])})
	}
	return value.Object(value.Member{Name: "after", Value: value.String(p.after)}, value.Member{Name: "at", Value: value.String(p.at)},
		value.Member{Name: "building", Value: value.String(p.building)}, value.Member{Name: "left", Value: value.Object(out...)},
		value.Member{Name: "sweep", Value: value.Bool(p.sweep)})
}

func readPlace(v value.Value) (p place) {
	text := func(name string) string {
		t, _ := v.Get(name)
		return t.Str()
	}
	sweep, _ := v.Get("sweep")
	return place{at: text("at"), building: text("building"), after: text("after"), sweep: sweep.Bool()}
}

// write is what stores the place, and what is left out there.
func (v *view) write(p *place) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, v.memory(), placeKey, p.value(v.left))
}

// follow takes in the documents of the source, and then each change of them, until that fails.
func (v *view) follow(ctx context.Context) error {
	if err := v.make(ctx); err != nil {
		return err
	}
	watch, err := v.observe()
	if err != nil {
		return err
	}
	defer watch.Close()
	p, feed, err := v.resume(ctx)
	if err != nil {
		return err
	}
	stored := feed.Read()
	v.tell(func(s *State) { s.Fault, s.Complete = "", p.building == "" })
	for {
		docs, dropped, err := v.changes(feed, &p)
		if err != nil {
			return err
		}
		switch {
		case dropped:
			v.tell(func(s *State) { v.emptied = v.emptied || s.Complete })
			p.building, p.after, p.sweep, v.built = reading, "", true, 0
			err = v.take(ctx, nil, &p)
			if _, same := v.way(); err == nil && same != "" {
				return nil
			}
		case len(docs) > 0:
			err, stored = v.take(ctx, docs, &p), feed.Read()
			if v.replaced { // what has replaced them was committed before the rows, and is durable with them
				v.replaced, v.owed = false, fabric.NewestOrder(v.fabric)
			}
			if err == nil && p.building == "" && stored >= v.owed { // who writes all the time must not keep readers waiting
				v.caughtUp(stored)
			}
		case p.building == "":
			v.caughtUp(feed.Read())
			if feed.Read() > stored+restless {
				p.at, stored = feed.Place().String(), feed.Read()
				err = v.commit(ctx, nil, &p)
			}
			if err == nil {
				err = v.rest(ctx, watch, feed)
			}
		}
		if err == nil && p.building != "" {
			err = v.build(ctx, &p)
		}
		if err != nil {
			return err
		}
	}
}

// observe watches what can change the rows. It has to begin before the feed does.
func (v *view) observe() (*dispatch.Watch, error) {
	watch, err := v.views.watches.Open(v.fabric)
	if err != nil {
		return nil, err
	}
	watch.Narrow(v.reads(map[string]bool{v.plan.Source: true}))
	v.mu.Lock()
	defer v.mu.Unlock()
	v.watch = watch
	return watch, nil
}

// rest returns when there is something to read for the rows, or so much else that the feed would fall behind.
func (v *view) rest(ctx context.Context, watch *dispatch.Watch, feed *fabric.Feed) error {
	select {
	case <-watch.Due():
		return watch.Err()
	case <-v.behind:
		return nil
	case <-feed.Over():
		return feed.Wait(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// resume opens the feed where the rows are. Without a place, or where the feed cannot go on exactly there, everything is built anew.
func (v *view) resume(ctx context.Context) (p place, feed *fabric.Feed, err error) {
	stored, found, err := v.fabric.Get(ctx, v.memory(), placeKey)
	if err != nil {
		return p, nil, err
	}
	if found {
		content, err := stored.Value()
		if err != nil {
			return p, nil, err
		}
		p = readPlace(content)
		v.recall(content)
		if since, err := fabric.ParseToken(p.at); err == nil {
			feed, err = fabric.ChangesOnly(v.fabric.Core(), since, v.wants)
			if err != nil && fabric.CodeOf(err) != fabric.HistoryGone {
				return p, nil, err
			}
			if err == nil && feed.Continues() {
				return p, feed, nil
			}
		}
	}
	now, err := fabric.ParseToken("now")
	if err != nil {
		return p, nil, err
	}
	if feed, err = fabric.ChangesOnly(v.fabric.Core(), now, v.wants); err != nil {
		return p, nil, err
	}
	p, v.built = place{at: feed.Opened().String(), building: reading, sweep: found}, 0
	return p, feed, v.take(ctx, nil, &p)
}

func (v *view) wants(collection string) bool { return collection == v.plan.Source }

// changes reads what has changed since, a document once, and moves the place behind it.
func (v *view) changes(feed *fabric.Feed, p *place) (docs []document, dropped bool, err error) {
	at, size := map[string]int{}, 0
	for len(docs) < stepDocuments && size < stepBytes {
		m, found, err := feed.Poll()
		if err != nil || !found {
			return docs, false, err
		}
		p.at = m.Token.String()
		for i := range m.Changes {
			ch := &m.Changes[i]
			d := document{key: ch.Key, text: ch.Document}
			switch ch.Type {
			case "drop", "points": // another collection of the name may hold something else
				return nil, true, nil
			case "write":
				if d.text == nil {
					v.replaced = true
					continue // it has changed again, and a later message tells how
				}
				if v.expired(d.text) {
					d.text = nil
				}
			}
			size += len(d.text)
			if n, again := at[d.key]; again {
				docs[n] = d
				continue
			}
			at[d.key] = len(docs)
			docs = append(docs, d)
		}
	}
	return docs, false, nil
}

// expired says whether a document has ended already. The end of one that is merged later than that is not told again.
func (v *view) expired(text []byte) bool {
	in, ok := v.fabric.Collection(v.plan.Source)
	if !ok || !in.Expiring() {
		return false
	}
	state := v.fabric.View()
	defer func() { _ = state.Close() }() // it was only asked for the time
	return state.Expired(in, value.Lazy(text))
}

// take changes the rows as documents have changed, and stores the place in the same commit, unless that is nil. Documents whose rows cannot be
// computed or stored have none, and the state says so.
func (v *view) take(ctx context.Context, docs []document, p *place) error {
	err := v.attempt(ctx, docs, p)
	switch {
	case err == nil || !ofDocument(err) || len(docs) == 0:
		return err
	case len(docs) > 1:
		half := len(docs) / 2
		if err := v.take(ctx, docs[:half], nil); err != nil {
			return err
		}
		return v.take(ctx, docs[half:], p)
	case docs[0].text == nil:
		return err
	}
	gone := []document{{key: docs[0].key}}
	if err := v.attempt(ctx, gone, nil); err != nil {
		return err
	}
	// What the document was before may have made it too much: without that it is tried once more.
	if err = v.attempt(ctx, docs, p); err == nil || !ofDocument(err) {
		return err
	}
	v.leave(v.document(docs[0].key), err)
	return v.attempt(ctx, gone, p)
}

// document names a document in what is left out.
func (v *view) document(key string) string { return "the document " + v.plan.Source + "/" + key }

// attempt is take for documents that all can be taken in.
func (v *view) attempt(ctx context.Context, docs []document, p *place) error {
	writes, err := v.writes(ctx, docs)
	if err != nil {
		return err
	}
	if len(writes) > stepWrites {
		return errTooMany
	}
	for i := 0; i < len(docs) && len(v.left) > 0; i++ {
		if docs[i].text != nil {
			v.mend(v.document(docs[i].key))
		}
	}
	return v.commit(ctx, writes, p)
}

var (
	errTooMany = errors.New("it makes too many rows")
	errMemory  = errors.New("what has to be remembered of it cannot be stored")
)

// writes computes what a change of documents does to the rows and to what is remembered.
func (v *view) writes(ctx context.Context, docs []document) ([]fabric.Write, error) {
	state := v.fabric.View()
	defer func() { _ = state.Close() }() // it was only read
	given, err := v.contributed(ctx, docs)
	switch {
	case err != nil:
		return nil, err
	case v.plan.Rows != "":
		return v.regroup(ctx, state, docs, given)
	case v.plan.Spread:
		return v.spread(state, docs, given)
	}
	var out []fabric.Write
	for _, d := range docs {
		out = append(out, v.row(d.key, given[d.key]))
	}
	return out, nil
}

// row writes or removes the only row of a document.
func (v *view) row(key string, rows [][]value.Value) fabric.Write {
	if len(rows) == 0 {
		return v.remove(v.name, key)
	}
	return fabric.NewWrite(fabric.Upsert, v.name, key, materialized.Row(rows[0][1]))
}

func (v *view) remove(collection, key string) fabric.Write {
	w := fabric.NewWrite(fabric.Remove, collection, key, value.Null())
	w.IgnoreAbsent = true
	return w
}

// spread is for documents with several rows. How many there are is remembered.
func (v *view) spread(state *fabric.View, docs []document, given map[string][][]value.Value) ([]fabric.Write, error) {
	var out []fabric.Write
	for _, d := range docs {
		memory := materialized.Prefixed("d", d.key)
		before, err := remembered(state, v.memory(), memory)
		if err != nil {
			return nil, err
		}
		number, _ := before.Get("n")
		was, _ := number.Int64()
		rows := given[d.key]
		for i, row := range rows {
			out = append(out, fabric.NewWrite(fabric.Upsert, v.name, materialized.Numbered(d.key, i), materialized.Row(row[1])))
		}
		for i := len(rows); i < int(was); i++ {
			out = append(out, v.remove(v.name, materialized.Numbered(d.key, i)))
		}
		if len(rows) == 0 {
			out = append(out, v.remove(v.memory(), memory))
		} else {
			out = append(out, fabric.NewWrite(fabric.Upsert, v.memory(), memory, value.Object(
				value.Member{Name: "k", Value: value.String(d.key)}, value.Member{Name: "n", Value: value.Int(int64(len(rows)))})))
		}
	}
	return out, nil
}

// remembered reads a document of the memory, null when there is none.
func remembered(state *fabric.View, collection, key string) (value.Value, error) {
	d, found, err := state.Get(collection, key)
	if err != nil || !found {
		return value.Null(), err
	}
	return d.Value()
}

// commit stores what was computed, and the place unless that is nil. A row that no collection could hold is left out, and the state says so.
// What is remembered is never left out, as later changes are added to it.
func (v *view) commit(ctx context.Context, writes []fabric.Write, p *place) error {
	for i := 0; i < len(writes) && len(v.left) > 0; i++ {
		if writes[i].Collection == v.name {
			v.mend("the row " + writes[i].Key)
		}
	}
	for {
		all := writes
		if p != nil {
			all = append(slices.Clip(writes), v.write(p))
		}
		_, err := v.fabric.Commit(ctx, fabric.Transaction{Writes: all, Derived: true})
		var refused *fabric.Error
		if !errors.As(err, &refused) || refused.Index < 0 || refused.Index >= len(writes) || writes[refused.Index].Op == fabric.Remove {
			return err
		}
		switch refused.Code {
		case fabric.TooLarge, fabric.BadDocument, fabric.BadKey, fabric.BadArgument:
			w := &writes[refused.Index]
			if w.Collection != v.name {
				return fmt.Errorf("%w: %w", errMemory, err)
			}
			v.leave("the row "+w.Key, err)
			*w = v.remove(w.Collection, w.Key)
		default:
			return err
		}
	}
}
