package fabric

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/lockqueue"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// TxCommit says how a transaction is committed.
type TxCommit struct {
	Async       bool   // acknowledge before durable, where every collection written allows it
	Idempotency string // as in Transaction: what was committed under it before is not done again
	Turn        rows.Turn
}

// Commit makes the writes happen, all of them, and returns when they are durable; or it fails, with Conflict when
// something that was read has changed. The transaction has ended then.
func (t *Tx) Commit(ctx context.Context, o TxCommit) (Receipt, error) {
	if t.over {
		return Receipt{}, failure(BadArgument, "the transaction has ended")
	}
	defer func() { _ = t.end() }()
	if t.conclude(o) {
		t.release()
		if err := t.fabric.Settle(ctx, t.view.Number()); err != nil {
			return Receipt{}, err
		}
		if err := t.confirmByDeputy(ctx, o.Turn); err != nil {
			return Receipt{}, err
		}
		return Receipt{Vector: t.core.durable.Load().vector}, nil
	}
	again := false
	how := commitOptions{async: o.Async, turn: o.Turn, lock: t.lock, bulk: t.bulk != nil, strong: t.needsDeputy()}
	if t.lock != nil {
		how.age = t.lock.Age()
	}
	t.ending.request.spans = startCommitSpans(ctx, t.causes)
	receipt, err := t.fabric.pipeline.commit(ctx, how, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		defer func() { again = true }()
		return t.ending.prepare(core, wall, inOrder, !again && !inOrder)
	})
	if err == nil && receipt.Replayed && t.key.once != "" {
		err = failure(Conflict, "another attempt of the request has committed first")
	}
	if CodeOf(err) == KeyExists { // the write has found the key free in the other shards
		err = failure(Conflict, "another transaction came between: %v", err)
	}
	t.ending.request.spans.end(err)
	if o, ok := errors.AsType[*sequencer.Overtaken](err); ok {
		t.ending.lostOn = o.Key
	}
	if t.receipt = receipt; CodeOf(err) != Conflict {
		t.release()
	}
	return receipt, err
}

// Again starts the transaction over after a conflict, on the state of then. What it has read so far is locked from now on
// (package lockqueue): it first waits for those that lost before it, and others that write the same wait for it. The caller
// ends both transactions, by Rollback when Commit fails.
func (t *Tx) Again(ctx context.Context) (*Tx, error) {
	if t.ending == nil {
		t.conclude(TxCommit{})
	}
	queue := &t.fabric.pipeline.locks
	if t.lock == nil {
		t.lock = queue.Enter()
	}
	loss := lockqueue.Loss{Reads: t.ending.readRanges(), Key: t.ending.lostOn, Slow: t.fabric.pipeline.wall()-t.state.wallMs > maxLockWait.Milliseconds()}
	if err := queue.Await(ctx, t.lock, loss); err != nil {
		return nil, timedOut(ctx, "nothing was written; other transactions work on the same documents, and are served in order")
	}
	if t.lock.HasHold() {
		t.fabric.pipeline.betweenGroups(func(*Core) {}) // the snapshot must include the entries that were admitted before the hold
	}
	next, err := t.fabric.Begin(t.options)
	if err != nil {
		return nil, err
	}
	next.lock, t.lock = t.lock, nil
	return next, nil
}

// readRanges is what the transaction has read. A number of documents stands for the documents.
func (e *txEnding) readRanges() []sequencer.Scanned {
	out := []sequencer.Scanned{{Ranges: e.scanned.Ranges}}
	for n := range e.tx.counted {
		space := e.tx.core.keys.DocumentSpace(n)
		out = append(out, sequencer.Scanned{Ranges: []sequencer.Range{{Lower: space, Upper: layout.End(space)}}})
	}
	return out
}

// txEnding is the commit of a transaction: it prepares the writes and validates the reads.
type txEnding struct {
	tx        *Tx
	request   Transaction
	scanned   sequencer.Scanned
	unchanged []target // that the request does not write, and whose homes are needed all the same
	lostOn    []byte   // the key whose write by another commit made this one fail, if known
	validates bool     // the reads are compared even if there is nothing to write
}

// conclude makes out what the transaction comes to, and says whether that is nothing.
func (t *Tx) conclude(o TxCommit) (nothing bool) {
	t.noteIndexedIncrements()
	writes := append(t.net(), t.points...)
	t.ending = &txEnding{tx: t, request: Transaction{Writes: writes, Idempotency: cmp.Or(t.key.once, o.Idempotency), key: t.key, IgnoreSubjects: t.options.IgnoreSubjects, interactive: true}, scanned: t.readSet(),
		unchanged: t.targets.unchanged(writes), validates: len(t.targets.list) > 0 || t.options.ConfirmReads}
	t.streams.into(&t.ending.request)
	t.ending.request.overwrites = t.overwrites
	return t.ending.nothing()
}

// readSet is all that the transaction has read so far.
func (t *Tx) readSet() sequencer.Scanned {
	out := sequencer.Scanned{Since: t.view.state.number, Ranges: t.reader.Read()}
	for n := range t.counted {
		out.Counts = append(out.Counts, n)
	}
	return out
}

func (e *txEnding) nothing() bool {
	return !e.validates && len(e.request.Writes)+len(e.request.Messages)+len(e.request.Positions)+len(e.request.Cells) == 0
}

// Prepare is for who drives a Core himself: it gives what is to be sequenced, nil when the transaction comes to nothing. It
// may be called again when that was stale. The transaction is to be rolled back in the end.
func (t *Tx) Prepare(core *Core, wallMs int64) (*Prepared, error) {
	if t.ending == nil {
		t.conclude(TxCommit{})
	}
	if t.ending.nothing() {
		return nil, nil
	}
	return t.ending.prepare(core, wallMs, false, false)
}

// net is what the transaction comes to: one write for each document that it changed, or the blind writes themselves.
func (t *Tx) net() []Write {
	var out []Write
	upsert := func(d *writing) Write {
		w := NewWrite(Upsert, d.collection.Name, d.key, d.value)
		w.admitted, w.generated, w.Depth, w.cause = true, d.generated, d.depth, d.cause
		w.Incremented, w.uncopied = d.incremented, d.uncopied
		return w
	}
	for _, d := range t.state.docs {
		switch {
		case t.written[d] == nil:
		case len(d.blindWrites) > 0:
			out = append(out, d.blindWrites...)
		case d.exists && d.existed && value.Identical(d.value, d.oldValue):
		case d.exists:
			out = append(out, upsert(d))
		case d.existed:
			w := NewWrite(Remove, d.collection.Name, d.key, value.Value{})
			w.Depth, w.cause = d.depth, d.cause
			out = append(out, w)
		}
		if d.exists && len(d.seals) > 0 {
			out = append(out, d.sealWrites()...)
		}
	}
	return out
}

// prepare prepares what the transaction comes to against the present. What was read is compared when it is sequenced;
// what goes wrong before that does so because somebody came between. known spares reading the documents again: then not
// even upkeep may have touched them.
func (e *txEnding) prepare(core *Core, wall int64, inOrder, known bool) (*Prepared, error) {
	if core != e.tx.core {
		return nil, replacedCore()
	}
	p := core.begin(wall, inOrder)
	p.writer, p.author = e.tx.state.writer, e.tx.state.author
	if known && !slices.ContainsFunc(e.tx.state.docs, func(d *writing) bool { return len(d.blindWrites) > 0 }) {
		p.known, p.Snapshot = &e.tx.state, e.tx.view.state.number
	}
	if err := e.standing(p.schema); err != nil {
		return nil, err
	}
	if !inOrder && e.tx.fabric != nil && core.state.Load().written-e.tx.view.state.written >= lookFrom {
		if err := e.compare(core, false); err != nil {
			return nil, err
		}
	}
	err := e.prepareRequest(constraintCheck{core, p})
	if !inOrder && p.Lacks() {
		e.tx.lock.ReleaseHold() // what it lacks arrives in an entry of another location
	}
	if CodeOf(err) != "" || len(p.needs.shortages) > 0 {
		// The writes were computed from the snapshot. A promise that they break proves nothing if the snapshot is out of date.
		if conflict := e.compare(core, inOrder); conflict != nil {
			return nil, conflict
		}
	}
	switch CodeOf(err) {
	case UniqueViolated, NotFound:
		if repeats, failed := e.repeats(); repeats || failed != nil {
			return nil, cmp.Or(failed, err)
		}
		return nil, failure(Conflict, "another transaction came between: %v", err).from(err)
	}
	if err != nil {
		return nil, err
	}
	for _, until := range []int64{e.tx.until, e.tx.state.AliveUntil} {
		if until != 0 && p.judgedMs >= until {
			if err := core.refuseEarlyExpiry(p, until, "", ""); err != nil {
				return nil, err
			}
			return nil, failure(Conflict, "a document that the transaction read has expired meanwhile: try again")
		}
		if until != 0 && (p.AliveUntil == 0 || until < p.AliveUntil) {
			p.AliveUntil = until
		}
	}
	p.ExpiredSince = max(p.ExpiredSince, e.tx.state.ExpiredSince, e.tx.since)
	if p.replay == nil {
		// Others may have written the very same: then there is nothing to write, and still something to compare.
		p.Quiet, p.Scanned = p.Quiet || p.Empty(), &e.scanned
	}
	return p, nil
}

func replacedCore() error {
	return failure(Conflict, "the fabric was replaced by a snapshot of another location while the transaction was open: try again")
}

// prepareRequest prepares the writes. The homes of the other strong documents come first, so that nothing is judged before all are here.
func (e *txEnding) prepareRequest(c constraintCheck) error {
	if err := c.requireTargets(e.unchanged); err != nil {
		return err
	}
	if err := e.requireReadHomes(c); err != nil {
		return err
	}
	err := c.prepareInto(c.p, e.request)
	if c.p.replay != nil {
		c.p.needs = ownershipNeeds{deputy: true} // a repeat is answered from its record
	}
	logReads(c.p, &e.request)
	return err
}

// repeats says whether a document that the transaction wrote has a value of a unique key that another document has as well, by what the
// transaction itself has read. Then nobody came between. It is not asked for at each write: a later one may take the value from the other document.
func (e *txEnding) repeats() (found bool, err error) {
	for d, now := range e.tx.written {
		for _, fields := range d.collection.Promises.Unique {
			x, _ := d.collection.IndexNamed(schema.UniqueName(fields))
			value, whole := uniqueValue(fields, now.value)
			if !now.stored || !whole {
				continue
			}
			space := e.tx.core.keys.IndexSpace(nil, x.Number)
			lower := append(slices.Clone(space), value...)
			err := each(e.tx.reader, lower, layout.End(lower), func(key, _ []byte) error {
				other, err := index.Key(&x, key[len(space):])
				found = found || other != d.key
				return err
			})
			if found || err != nil {
				return found, err
			}
		}
	}
	return false, nil
}

// lookFrom is how many keys others may write before a transaction compares them where it holds up nobody: each may take
// half a microsecond, and nothing else is sequenced while it does.
const lookFrom = 4096

// compare returns a conflict if another commit has written what the transaction read.
func (e *txEnding) compare(core *Core, inOrder bool) error {
	var seen sequencer.Look
	var s *schema.Schema
	take := func(*Core) { seen, s = core.seq.Look(&e.scanned), core.schema }
	if inOrder || e.tx.fabric == nil { // the caller is the sequencing side
		take(core)
	} else {
		e.tx.fabric.pipeline.betweenGroups(take)
	}
	return overtaken(seen.Compare(&e.scanned), s)
}

// standing checks that the collections that were read, and their list, are still what they were.
func (e *txEnding) standing(now *schema.Schema) error {
	was := e.tx.view.state.schema
	if now == was {
		return nil
	}
	if w := e.tx.state.writer; w == schema.LateMigration || w == schema.Replay { // their markers follow from the transitions that they have read
		return failure(Conflict, "the collections have changed since the transaction began")
	}
	if e.tx.listed && !sameList(was, now) {
		return failure(Conflict, "the list of collections, which the transaction read, has changed since").in("_collections", "")
	}
	for d := range e.tx.written {
		if fresh, ok := now.Numbered(d.collection.Number); ok && (fresh.Extra[schema.ExtraSchema] != d.collection.Extra[schema.ExtraSchema] || fresh.SwitchedAt != d.collection.SwitchedAt) {
			return failure(Conflict, "the schema of collection %s has changed since the transaction began: try again", fresh.Name).in(fresh.Name, "")
		}
	}
	unkept := false
	for _, old := range was.All() {
		fresh, ok := now.Numbered(old.Number)
		if fresh == old || !e.touched(old) {
			continue
		}
		if !ok || !sameExpiry(old, fresh) {
			return failure(Conflict, "collection %s was dropped, or expires by another rule, since the transaction began", old.Name).in(old.Name, "")
		}
		unkept = e.unkept(old, fresh) || unkept
	}
	if unkept {
		// What was compared before did not know of these.
		e.scanned.Since, e.scanned.Ranges = e.tx.view.state.number, e.tx.reader.Read()
	}
	return nil
}

// touched says whether the transaction depends on what a collection is.
func (e *txEnding) touched(c *schema.Collection) bool {
	if e.tx.counted[c.Number] || e.tx.streams.touches(c) || slices.ContainsFunc(e.tx.points, func(w Write) bool { return w.Collection == c.Name }) || e.reads(e.tx.core.keys.DocumentSpace(c.Number)) {
		return true
	}
	return slices.ContainsFunc(c.Indexes, func(x schema.Index) bool { return e.reads(e.tx.core.keys.IndexSpace(nil, x.Number)) })
}

func (e *txEnding) reads(space []byte) bool {
	return e.scanned.Meets(sequencer.Range{Lower: space, Upper: layout.End(space)})
}

// unkept looks for indexes that were read and are gone: nobody notes there what changes any more, so that all documents
// count as read.
func (e *txEnding) unkept(old, fresh *schema.Collection) (some bool) {
	for _, x := range old.Indexes {
		here := func(y schema.Index) bool { return y.Number == x.Number }
		if slices.ContainsFunc(fresh.Indexes, here) || !e.reads(e.tx.core.keys.IndexSpace(nil, x.Number)) {
			continue
		}
		space := e.tx.core.keys.DocumentSpace(old.Number)
		e.tx.reader.NoteRange(space, layout.End(space))
		some = true
	}
	return some
}

// sameList says whether the list of collections is the same, as far as queries see it (package rowset).
func sameList(was, now *schema.Schema) bool {
	return slices.EqualFunc(was.Names(), now.Names(), func(a, b string) bool {
		old, _ := was.Collection(a)
		fresh, _ := now.Collection(b)
		return old.Name == fresh.Name && old.ID() == fresh.ID() && old.Type == fresh.Type && old.System == fresh.System &&
			old.Local == fresh.Local && old.WaitForSync == fresh.WaitForSync
	})
}

// collectionOf finds the collection that a key of a document or index entry belongs to.
func collectionOf(s *schema.Schema, key []byte) (*schema.Collection, bool) {
	fixed, _, ok := layout.Tail(key, 4)
	if !ok {
		return nil, false
	}
	number := binary.BigEndian.Uint32(fixed)
	if key[layout.PrefixLen] != layout.Indexes {
		return s.Numbered(number)
	}
	for _, c := range s.All() {
		for i := range c.Indexes {
			if c.Indexes[i].Number == number {
				return c, true
			}
		}
	}
	return nil, false
}

// overtaken says in words what another transaction has changed.
func overtaken(err error, s *schema.Schema) error {
	var o *sequencer.Overtaken
	if !errors.As(err, &o) {
		return err
	}
	if o.Forgotten {
		return failure(Conflict, "the transaction was open for so long that what others wrote since is no longer known: try again").from(err)
	}
	if o.Key == nil {
		name := "a collection"
		if in, ok := s.Numbered(o.Collection); ok {
			name = in.Name
		}
		return failure(Conflict, "the number of documents, which the transaction read, was changed by another one").in(name, "").from(err)
	}
	in, ok := collectionOf(s, o.Key)
	if !ok {
		return failure(Conflict, "what the transaction read was changed by another one").from(err)
	}
	if o.Key[layout.PrefixLen] == layout.Documents {
		_, key, _ := layout.Tail(o.Key, 4)
		return failure(Conflict, "the document, or a range that it lies in, was read by the transaction and changed by another one").in(in.Name, string(key)).from(err)
	}
	return failure(Conflict, "entries of an index that the transaction read were changed by another one").in(in.Name, "").from(err)
}

// Revise puts the commit's stamp into revisions in a JSON text that holds what Write gave. It changes the text itself.
func (t *Tx) Revise(text []byte) []byte {
	stamp := rows.FormatRev(t.receipt.Stamp, 0)[:rows.StampLen]
	for rest := text; ; {
		at := bytes.Index(rest, []byte(t.marker))
		if at < 0 {
			return text
		}
		copy(rest[at:], stamp)
		rest = rest[at+len(stamp):]
	}
}

// Pending says whether a text holds a revision that is not known before the commit.
func (t *Tx) Pending(text string) bool { return strings.Contains(text, t.marker) }
