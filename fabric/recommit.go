package fabric

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Recommit commits the transactions of an ended incarnation again that no other location has, from the records of EachUnsent
// and in their order. Each becomes one new transaction, with every promise checked, or is listed whole among the conflicts.
//
// It becomes one when each place that it wrote still holds what the transaction had seen there. Where that is unknown, nobody
// may have written to the document since. Operations that only add to what is there (counters, sets, extremes), points of
// time series and messages need no more than the document or the collection. The strong documents that it read must be unchanged.
//
// New collections and indexes are made again (redeclare). What is never committed again: other changes to the schema, those to
// members, writes to collections of the system's own, and what came of messages of a global subscription: those are delivered again.
//
// It belongs to one goroutine. Doing a transaction twice does no harm within IdempotencyWindowMs.
type Recommit struct {
	Fabric *Fabric
	// Own says which collections are the system's own.
	Own func(collection string) bool
	// redone has the documents that only transactions of this run have written since the old incarnation saw them, with the
	// newest stamp of these.
	redone map[documentID]clock.Stamp
	// refused has the documents that refused transactions wrote, which later ones may have seen. It is true for those that they
	// made or removed: a document with this key is another one.
	refused map[documentID]bool
}

// Recommitted is what became of an old transaction.
type Recommitted uint8

const (
	// Needless transactions are with the other locations, were done again by the client, or hold nothing to commit.
	Needless Recommitted = iota
	// Again committed ones are in the fabric as a new transaction.
	Again
	// Listed ones were refused, and are among the conflicts.
	Listed
)

// recommitAttempts is how often a transaction is planned anew when others write the same documents meanwhile.
const recommitAttempts = 16

// reasonSalvaged begins the reason of a conflict that holds a write of a refused transaction. The refusal follows.
const reasonSalvaged = "salvaged"

// Entry does one transaction. After an error it is to be tried again later.
func (r *Recommit) Entry(ctx context.Context, stamp clock.Stamp, record []byte) (Recommitted, error) {
	old, err := r.read(stamp, record)
	if err != nil || old == nil {
		return Needless, err
	}
	if len(old.schema) > 0 {
		return r.redeclared(ctx, old)
	}
	refusal := ""
	for attempt := 1; refusal == ""; attempt++ {
		p, err := r.plan(old)
		if err != nil || p.done {
			return p.outcome, err
		}
		if refusal = p.refusal; refusal != "" {
			break
		}
		receipt, err := r.Fabric.Commit(ctx, Transaction{Writes: p.writes, Messages: p.batches, Idempotency: old.name})
		switch code := CodeOf(err); {
		case err == nil:
			r.committed(p, receipt.Stamp)
			return Again, nil
		case code == RevConflict || code == KeyExists || code == NotFound || code == Conflict:
			if attempt == recommitAttempts {
				refusal = err.Error()
			}
		case code == "" || passing(code):
			return Needless, err
		default:
			refusal = err.Error()
		}
	}
	return Listed, r.list(ctx, old, refusal)
}

// passing says whether a refusal is about the state of this location or of others, not about the transaction.
func passing(code Code) bool {
	return slices.Contains([]Code{Overloaded, ReadOnly, Closed, Failed, Timeout, UpgradeNeeded, HomeUnreachable, RightsUnreachable}, code)
}

// unsent is an old transaction.
type unsent struct {
	stamp  clock.Stamp
	name   string       // its idempotency key
	seen   clock.Vector // what it had seen and is in the fabric
	docs   []*unsentDocument
	other  []codec.Change // Points, Messages and Truncate
	client [][]byte       // hashes of the idempotency keys of clients
	schema []*unsentDocument
	reads  []strongRead
}

// unsentDocument is what it did to one document.
type unsentDocument struct {
	documentID
	ops    []crdt.Op
	before []crdt.Op // what it wrote over, where that is known: the operations that would write it
}

// read gives nil when there is nothing to commit.
func (r *Recommit) read(stamp clock.Stamp, record []byte) (*unsent, error) {
	e, err := codec.DecodeLogRecord(stamp.Origin, stamp.Time, record, codec.Past{})
	if err != nil {
		return nil, err
	}
	members := r.Fabric.Core().state.Load().members
	was, _ := members.ByOrigin(stamp.Origin)
	if was.State != member.Closed {
		return nil, failure(Failed, "incarnation %s has not ended yet", stamp.Origin)
	}
	if stamp.Time <= was.End {
		return nil, nil
	}
	changes, err := codec.DecodeChanges(e.Body)
	if err != nil {
		return nil, err
	}
	if advancesSlice(changes) {
		return nil, nil
	}
	before, err := codec.DecodeChanges(e.Local)
	if err != nil {
		return nil, err
	}
	old := &unsent{stamp: stamp, name: "salvaged " + stamp.String(), seen: withClosed(e.Deps, members, false)}
	for i := range changes {
		switch ch := &changes[i]; {
		case isSchema(ch):
			if name, _ := collectionNamed(ch.Key); !r.Own(name) {
				old.schema = append(old.schema, &unsentDocument{documentID: documentID{ch.Collection, ch.Generation, ch.Key}, ops: ch.Ops})
			}
		case ch.Kind == codec.Messages && publishes(ch.Collection): // the writes publish their changes again
		case !r.Own(SchemaOf(r.Fabric).NameOf(ch.Collection, ch.Generation)):
			old.add(ch)
		}
	}
	for i := range before {
		if listsReads(&before[i]) {
			old.reads = decodeReads(&before[i])
		} else if d := old.document(&before[i]); d != nil {
			d.before = append(d.before, before[i].Ops...)
		}
	}
	if len(old.docs)+len(old.other)+len(old.schema) == 0 {
		return nil, nil
	}
	return old, nil
}

func (t *unsent) add(ch *codec.Change) {
	switch ch.Kind {
	case codec.Idempotency:
		if len(ch.Data) >= 16 {
			t.client = append(t.client, ch.Data[:16])
		}
	case codec.Points, codec.Messages, codec.Truncate:
		t.other = append(t.other, *ch)
	case codec.Document:
		// Rights that were given away ended with the incarnation. What had expired expires again.
		ops := slices.DeleteFunc(slices.Clone(ch.Ops), func(op crdt.Op) bool { return op.Kind == crdt.OpGive || op.Kind == crdt.OpExpire })
		if len(ops) == 0 {
			return
		}
		d := t.document(ch)
		if d == nil {
			d = &unsentDocument{documentID: documentID{ch.Collection, ch.Generation, ch.Key}}
			t.docs = append(t.docs, d)
		}
		d.ops = append(d.ops, ops...)
	}
}

func (t *unsent) document(ch *codec.Change) *unsentDocument {
	id := documentID{ch.Collection, ch.Generation, ch.Key}
	if i := slices.IndexFunc(t.docs, func(d *unsentDocument) bool { return d.documentID == id }); i >= 0 {
		return t.docs[i]
	}
	return nil
}

// replan is what an old transaction comes to now.
type replan struct {
	done    bool // nothing is to be committed: outcome says why
	outcome Recommitted
	refusal string
	writes  []Write
	batches []MessagesWrite
	alone   []documentID // documents that nobody else has written since
}

func (r *Recommit) plan(old *unsent) (p replan, err error) {
	v := r.Fabric.View()
	defer func() { err = errors.Join(err, v.Close()) }()
	if p.outcome, p.done, err = old.committed(v); p.done || err != nil {
		return p, err
	}
	if p.writes, p.refusal, err = old.checkReads(v); p.refusal != "" || err != nil {
		return p, err
	}
	for _, d := range old.docs {
		now, err := present(v, d)
		if err != nil {
			return p, err
		}
		other, refused := r.refused[d.documentID]
		if other && len(d.ops[0].Path) > 0 {
			p.refusal = "the document " + d.collection + "/" + d.key + " is not the one that it changed, which was refused as well"
			return p, nil
		}
		alone := now.touched == r.redone[d.documentID] || old.seen.Covers(now.touched)
		if p.refusal = now.refuses(alone && !refused); p.refusal != "" {
			return p, nil
		}
		if alone {
			p.alone = append(p.alone, d.documentID)
		}
		w, err := now.write()
		if err != nil {
			p.refusal = err.Error()
			return p, nil
		}
		p.writes = append(p.writes, w...)
	}
	for i := range old.other {
		ch := &old.other[i]
		if ch.Kind == codec.Truncate {
			p.refusal = fmt.Sprintf("it emptied the collection %s, where others may have written since", ch.Collection)
			return p, nil
		}
		if ch.Kind == codec.Messages {
			if in, ok := v.Collection(ch.Collection); !ok || in.Generation != ch.Generation {
				p.refusal = fmt.Sprintf("the stream %s that it published to does not exist", ch.Collection)
				return p, nil
			}
			p.batches = append(p.batches, MessagesWrite{Stream: ch.Collection, Batch: ch.Data, Stored: true})
			continue
		}
		w, err := pointsAgain(r.Fabric, ch)
		if err != nil {
			p.refusal = err.Error()
			return p, nil
		}
		p.writes = append(p.writes, w...)
	}
	return p, nil
}

// committed looks whether the transaction, or the client's request that it was, has been committed since.
func (t *unsent) committed(v *View) (outcome Recommitted, done bool, err error) {
	_, done, err = v.reader.Get(v.core.keys.Idempotency(idempotencyHash(t.name)))
	if done || err != nil {
		return Again, done, err
	}
	for _, hash := range t.client {
		if _, done, err = v.reader.Get(v.core.keys.Idempotency(hash)); done || err != nil {
			return Needless, done, err
		}
	}
	return Needless, false, nil
}

// committed notes which documents still are as the old incarnation had them.
func (r *Recommit) committed(p replan, stamp clock.Stamp) {
	if r.redone == nil {
		r.redone = map[documentID]clock.Stamp{}
	}
	for _, id := range p.alone {
		if !stamp.IsZero() {
			r.redone[id] = stamp
		}
	}
}

// pointsAgain gives the points of a change as writes. Points are a union, so that nothing needs to be compared.
func pointsAgain(f *Fabric, ch *codec.Change) ([]Write, error) {
	list, err := value.Parse(f.AppendPoints(nil, *ch), storedLimits)
	if err != nil {
		return nil, err
	}
	in, ok := f.Core().state.Load().schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok || in.Series == nil {
		return nil, failure(CollectionNotFound, "the collection %s that it wrote to does not exist", ch.Collection)
	}
	writes := make([]Write, 0, len(list.Items()))
	for _, point := range list.Items() {
		writes = append(writes, NewWrite(Insert, in.Name, "", point))
	}
	return writes, nil
}
