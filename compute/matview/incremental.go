package matview

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Limits of one maintenance step.
const (
	maxStepDocuments = 1000
	maxStepBytes     = 4 << 20
	maxStepWrites    = 20_000 // also the limit for a single document
	// checkpointEveryGroups is how often an idle view stores its checkpoint, so that a restart finds its position in the log.
	checkpointEveryGroups = 10_000
)

// document is a changed document. Its text is what queries see, or nil if it was removed.
type document struct {
	key  string
	text []byte
}

// checkpoint is the log position and build phase of a view. It is committed with the rows.
type checkpoint struct {
	position string // the position in the log
	phase    string // the phase of the build; empty after it
	after    string // the last key that the phase has handled
	sweep    bool   // rows of removed documents may remain, so the build needs phaseSweep
}

// The phases of a build.
const (
	phaseScan  = "reading"  // applies all documents of the source
	phaseSweep = "sweeping" // removes the contributions of removed documents
)

const checkpointKey = "p"

func (p *checkpoint) value(skipped map[string]string) value.Value {
	out := make([]value.Member, 0, len(skipped))
	for _, label := range slices.Sorted(maps.Keys(skipped)) {
		out = append(out, value.Member{Name: label, Value: value.String(skipped[label])})
	}
	return value.Object(value.Member{Name: "after", Value: value.String(p.after)}, value.Member{Name: "at", Value: value.String(p.position)},
		value.Member{Name: "building", Value: value.String(p.phase)}, value.Member{Name: "left", Value: value.Object(out...)},
		value.Member{Name: "sweep", Value: value.Bool(p.sweep)})
}

func readCheckpoint(v value.Value) (p checkpoint) {
	text := func(name string) string {
		t, _ := v.Get(name)
		return t.Str()
	}
	sweep, _ := v.Get("sweep")
	return checkpoint{position: text("at"), phase: text("building"), after: text("after"), sweep: sweep.Bool()}
}

// checkpointWrite returns the write that stores a checkpoint and the skipped documents and rows.
func (v *view) checkpointWrite(p *checkpoint) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, v.stateCollection(), checkpointKey, p.value(v.skipped))
}

// runIncremental builds the rows and then applies each change of the source. It returns nil when the mode has to change.
func (v *view) runIncremental(ctx context.Context) error {
	if err := v.ensureCollections(ctx); err != nil {
		return err
	}
	watch, err := v.openWatch()
	if err != nil {
		return err
	}
	defer watch.Close()
	p, feed, err := v.resume(ctx)
	if err != nil {
		return err
	}
	stored := feed.Read()
	v.status.update(func(s *State) { s.Fault, s.Complete = "", p.phase == "" })
	for {
		docs, dropped, err := v.readChanges(feed, &p)
		if err != nil {
			return err
		}
		switch {
		case dropped:
			v.status.markRebuilding()
			p.phase, p.after, p.sweep, v.built = phaseScan, "", true, 0
			err = v.apply(ctx, nil, &p)
			if _, reason := v.mode(); err == nil && reason != "" {
				return nil
			}
		case len(docs) > 0:
			err, stored = v.apply(ctx, docs, &p), feed.Read()
			if v.superseded { // the later changes were committed before the rows, and are durable with them
				v.superseded, v.supersededUpTo = false, v.fabric.NewestOrder()
			}
			if err == nil && p.phase == "" && stored >= v.supersededUpTo { // constant writes must not keep readers waiting
				v.status.markCaughtUp(stored)
			}
		case p.phase == "":
			v.status.markCaughtUp(feed.Read())
			if feed.Read() > stored+checkpointEveryGroups {
				p.position, stored = feed.Place().String(), feed.Read()
				err = v.commit(ctx, nil, &p)
			}
			if err == nil {
				err = v.waitForChanges(ctx, watch, feed)
			}
		}
		if err == nil && p.phase != "" {
			err = v.buildStep(ctx, &p)
		}
		if err != nil {
			return err
		}
	}
}

// openWatch watches the source. It must precede opening the feed, or a change between the two would not wake the view.
func (v *view) openWatch() (*livequery.Watch, error) {
	watch, err := v.views.watches.Open(v.fabric)
	if err != nil {
		return nil, err
	}
	watch.Narrow(v.reads(map[string]bool{v.plan.Source: true}))
	v.status.setWatch(watch)
	return watch, nil
}

// waitForChanges returns when the source has changed, or when the view has to read the log to keep its position.
func (v *view) waitForChanges(ctx context.Context, watch *livequery.Watch, feed *fabric.Feed) error {
	select {
	case <-watch.Changed():
		return watch.Err()
	case <-v.advance:
		return nil
	case <-feed.Over():
		return feed.Wait(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// resume opens the feed at the checkpoint. It begins a rebuild if there is no checkpoint or the log has lost that position.
func (v *view) resume(ctx context.Context) (p checkpoint, feed *fabric.Feed, err error) {
	stored, found, err := v.fabric.Get(ctx, v.stateCollection(), checkpointKey)
	if err != nil {
		return p, nil, err
	}
	if found {
		content, err := stored.Value()
		if err != nil {
			return p, nil, err
		}
		p = readCheckpoint(content)
		v.loadSkipped(content)
		if token, err := fabric.ParseToken(p.position); err == nil {
			feed, err = v.fabric.Core().ChangesOnly(token, v.wants)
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
	if feed, err = v.fabric.Core().ChangesOnly(now, v.wants); err != nil {
		return p, nil, err
	}
	p, v.built = checkpoint{position: feed.Opened().String(), phase: phaseScan, sweep: found}, 0
	return p, feed, v.apply(ctx, nil, &p)
}

func (v *view) wants(collection string) bool { return collection == v.plan.Source }

// readChanges reads the next changes, keeps the last one of each document, and advances the checkpoint past them.
func (v *view) readChanges(feed *fabric.Feed, p *checkpoint) (docs []document, dropped bool, err error) {
	indexOf, size := map[string]int{}, 0
	for len(docs) < maxStepDocuments && size < maxStepBytes {
		m, found, err := feed.Poll()
		if err != nil || !found {
			return docs, false, err
		}
		p.position = m.Token.String()
		for i := range m.Changes {
			ch := &m.Changes[i]
			d := document{key: ch.Key, text: ch.Document}
			switch ch.Type {
			case "drop", "points": // a new collection of that name may be of another kind
				return nil, true, nil
			case "write":
				if d.text == nil {
					v.superseded = true
					continue // a later message has the text
				}
				if v.expired(d.text) {
					d.text = nil
				}
			}
			size += len(d.text)
			if n, seen := indexOf[d.key]; seen {
				docs[n] = d
				continue
			}
			indexOf[d.key] = len(docs)
			docs = append(docs, d)
		}
	}
	return docs, false, nil
}

// expired reports whether a document has expired. The feed reports no expiry for a document that was merged after its time.
func (v *view) expired(text []byte) bool {
	coll, ok := v.fabric.Collection(v.plan.Source)
	if !ok || !coll.Expiring() {
		return false
	}
	snapshot := v.fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	return snapshot.Expired(coll, value.Lazy(text))
}

// apply updates the rows for changed documents, and commits the checkpoint with them unless p is nil. It bisects a failing
// batch to find the documents whose rows cannot be computed or stored, and skips those.
func (v *view) apply(ctx context.Context, docs []document, p *checkpoint) error {
	err := v.tryApply(ctx, docs, p)
	switch {
	case err == nil || !isDocumentError(err) || len(docs) == 0:
		return err
	case len(docs) > 1:
		half := len(docs) / 2
		if err := v.apply(ctx, docs[:half], nil); err != nil {
			return err
		}
		return v.apply(ctx, docs[half:], p)
	case docs[0].text == nil:
		return err
	}
	removal := []document{{key: docs[0].key}}
	if err := v.tryApply(ctx, removal, nil); err != nil {
		return err
	}
	// The old and the new contribution together may have exceeded a limit, so the new one is tried alone.
	if err = v.tryApply(ctx, docs, p); err == nil || !isDocumentError(err) {
		return err
	}
	v.markSkipped(v.documentLabel(docs[0].key), err)
	return v.tryApply(ctx, removal, p)
}

// documentLabel names a document in State.LeftOut.
func (v *view) documentLabel(key string) string { return "the document " + v.plan.Source + "/" + key }

// tryApply is apply without skipping: one bad document fails the batch.
func (v *view) tryApply(ctx context.Context, docs []document, p *checkpoint) error {
	writes, err := v.computeWrites(ctx, docs)
	if err != nil {
		return err
	}
	if len(writes) > maxStepWrites {
		return errTooManyRows
	}
	for i := 0; i < len(docs) && len(v.skipped) > 0; i++ {
		if docs[i].text != nil {
			v.clearSkipped(v.documentLabel(docs[i].key))
		}
	}
	return v.commit(ctx, writes, p)
}

var (
	errTooManyRows = errors.New("it makes too many rows")
	errState       = errors.New("its contribution cannot be stored")
)

// computeWrites returns the writes to the rows and the state that changed documents cause.
func (v *view) computeWrites(ctx context.Context, docs []document) ([]fabric.Write, error) {
	snapshot := v.fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	contributions, err := v.contributions(ctx, docs)
	switch {
	case err != nil:
		return nil, err
	case v.plan.RowQuery != "":
		return v.regroup(ctx, snapshot, docs, contributions)
	case v.plan.MultiRow:
		return v.multiRowWrites(snapshot, docs, contributions)
	}
	var out []fabric.Write
	for _, d := range docs {
		out = append(out, v.singleRowWrite(d.key, contributions[d.key]))
	}
	return out, nil
}

// singleRowWrite writes or removes the only row of a document.
func (v *view) singleRowWrite(key string, rows [][]value.Value) fabric.Write {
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

// multiRowWrites handles documents with several rows. It stores their number, so that surplus rows can be removed later.
func (v *view) multiRowWrites(snapshot *fabric.View, docs []document, contributions map[string][][]value.Value) ([]fabric.Write, error) {
	var out []fabric.Write
	for _, d := range docs {
		stateKey := materialized.Prefixed("d", d.key)
		before, err := readState(snapshot, v.stateCollection(), stateKey)
		if err != nil {
			return nil, err
		}
		number, _ := before.Get("n")
		oldCount, _ := number.Int64()
		rows := contributions[d.key]
		for i, row := range rows {
			out = append(out, fabric.NewWrite(fabric.Upsert, v.name, materialized.Numbered(d.key, i), materialized.Row(row[1])))
		}
		for i := len(rows); i < int(oldCount); i++ {
			out = append(out, v.remove(v.name, materialized.Numbered(d.key, i)))
		}
		if len(rows) == 0 {
			out = append(out, v.remove(v.stateCollection(), stateKey))
		} else {
			out = append(out, fabric.NewWrite(fabric.Upsert, v.stateCollection(), stateKey, value.Object(
				value.Member{Name: "k", Value: value.String(d.key)}, value.Member{Name: "n", Value: value.Int(int64(len(rows)))})))
		}
	}
	return out, nil
}

// readState reads a document of the state collection, or null.
func readState(snapshot *fabric.View, collection, key string) (value.Value, error) {
	d, found, err := snapshot.Get(collection, key)
	if err != nil || !found {
		return value.Null(), err
	}
	return d.Value()
}

// commit commits writes, with the checkpoint unless p is nil. It skips a row that cannot be stored, but never a state document,
// because later changes build on the state.
func (v *view) commit(ctx context.Context, writes []fabric.Write, p *checkpoint) error {
	for i := 0; i < len(writes) && len(v.skipped) > 0; i++ {
		if writes[i].Collection == v.name {
			v.clearSkipped("the row " + writes[i].Key)
		}
	}
	for {
		all := writes
		if p != nil {
			all = append(slices.Clip(writes), v.checkpointWrite(p))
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
				return fmt.Errorf("%w: %w", errState, err)
			}
			v.markSkipped("the row "+w.Key, err)
			*w = v.remove(w.Collection, w.Key)
		default:
			return err
		}
	}
}
