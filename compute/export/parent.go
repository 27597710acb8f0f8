package export

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// Suppose that orders may be stored only in the EU, but totals computed from them are needed everywhere. The orders are then in a region:
// a separate fabric that only the EU locations replicate. The totals belong in the application's main fabric, the parent. No transaction
// spans both, so the region queues such rows in an outbox and sends them in batches.
//
// This file is the receiving side. It commits each batch with a compare-and-swap of the region's cursor, so a repeated batch has no
// effect.

// Cursor records the last batch that a region has sent. The parent stores it, so it holds none of the region's data.
type Cursor struct {
	Version int      `json:"version"`
	Keys    []string `json:"keys"` // the outbox keys of the batch's rows, after those of earlier batches that were Uncopied
	// ReadVector is the region's version vector when the rows were read. It includes the removal of all other batches from the outbox.
	ReadVector string       `json:"read"`
	Refused    errcode.Code `json:"refused,omitempty"` // why the rows were not written; only a shard refuses several at once
	Sender     string       `json:"sender"`            // the location that sent the batch
}

// Position is a cursor with its revision, which is empty before the first batch.
type Position struct {
	Cursor Cursor
	Rev    string
	// Uncopied says that no second location has the cursor yet. Only a SoleMember gets such an answer.
	Uncopied bool `json:",omitempty"`
}

func (p *Position) fate() effect.Fate {
	if p.Uncopied {
		return effect.Uncopied
	}
	return effect.Copied
}

// Batch is a request to the parent. Without keys in its cursor it only asks for the position.
type Batch struct {
	Region, ID string // the region's name, and its id, which is the key of its cursor
	Position          // the new cursor, and the revision that it replaces
	Rows       []Row
	Shard      string `json:",omitempty"` // gets the batch instead of the parent
	// SoleMember says that no other member can send rows, so the next batch need not wait until a second location has this one.
	SoleMember bool
}

// readPosition returns a region's cursor from the parent, and the commit that wrote it.
func readPosition(ctx context.Context, parent *fabric.Fabric, id string) (p Position, commit clock.Vector, err error) {
	if _, exists := parent.Collection(reserved.ExportCursors); !exists {
		return p, nil, nil
	}
	d, found, err := parent.Get(ctx, reserved.ExportCursors, id)
	if err != nil || !found {
		return p, nil, err
	}
	p.Rev, err = d.Rev(), decode(&d, &p.Cursor)
	return p, clock.VectorOf(clock.Row{Origin: d.Stamp.Origin, Time: d.Stamp.Time}), err
}

// Receive commits a batch on the machine that runs the parent. It returns the position once awaitCopy has confirmed that a second
// location has it, or marks it as Uncopied.
func Receive(ctx context.Context, parent *fabric.Fabric, b *Batch, awaitCopy func(context.Context, clock.Vector) error) (Position, error) {
	if len(b.Cursor.Keys) > 0 {
		if err := b.commit(ctx, parent); err != nil {
			return Position{}, errcode.From(err)
		}
	}
	p, commit, err := readPosition(ctx, parent, b.ID)
	switch {
	case err != nil || commit == nil:
	case b.SoleMember:
		limited, cancel := context.WithTimeout(ctx, soleCopyTimeout)
		defer cancel()
		p.Uncopied = awaitCopy(limited, commit) != nil
	default:
		err = awaitCopy(ctx, commit)
	}
	return p, err
}

// soleCopyTimeout is how long the lack of a second copy delays the next batch of a sole member.
const soleCopyTimeout = 200 * time.Millisecond

// TakeOver makes a location the home of a region's cursor, so that the next batch needs no former member.
func TakeOver(ctx context.Context, parent *fabric.Fabric, id, location string) error {
	if err := reserved.Ensure(ctx, parent, reserved.ExportCursors); err != nil {
		return err
	}
	return parent.Promises().MoveHome(fabric.FailFast(ctx), reserved.ExportCursors, id, location)
}

func (b *Batch) commit(ctx context.Context, parent *fabric.Fabric) error {
	doc, _, err := encodeDocument(b.Cursor)
	if err := cmp.Or(err, reserved.Ensure(ctx, parent, reserved.ExportCursors)); err != nil {
		return err
	}
	cursor := fabric.NewWrite(fabric.Insert, reserved.ExportCursors, b.ID, doc)
	if b.Rev != "" {
		cursor.Op, cursor.IfRev = fabric.Replace, b.Rev
	}
	t := fabric.Transaction{Writes: []fabric.Write{cursor}}
	messages := map[string][]codec.Message{}
	written := map[[2]string]value.Value{}
	for i := range b.Rows {
		if r := &b.Rows[i]; r.ToCollection {
			w := b.write(r)
			if err := b.checkBefore(ctx, parent, r, &w, written); err != nil {
				return err
			}
			t.Writes = append(t.Writes, w)
		} else {
			messages[r.Target] = append(messages[r.Target], b.message(parent, r))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(messages)) {
		data := codec.AppendMessagesHead(nil, codec.Producer{}, len(messages[name]))
		for i := range messages[name] {
			data = codec.AppendMessage(data, &messages[name][i])
		}
		t.Messages = append(t.Messages, fabric.MessagesWrite{Stream: stream.Unshadowed(parent, name), Batch: data})
	}
	_, err = parent.Commit(ctx, t)
	// The key of a row can exist too, in another shard. If it was the cursor's after all, recording the refusal fails here.
	if code := fabric.CodeOf(err); code == fabric.RevConflict || code == fabric.KeyExists && (b.Shard == "" || len(b.Rows) == 0) {
		return errcode.Fail(errcode.WriteConflict, "another member of region %s has sent rows at the same time", b.Region)
	}
	return err
}

// checkBefore refuses a row whose document has changed since the pipeline read it, and makes w fail if that happens before the commit.
// written has the documents after the earlier rows of the batch, by collection and key.
func (b *Batch) checkBefore(ctx context.Context, f *fabric.Fabric, r *Row, w *fabric.Write, written map[[2]string]value.Value) error {
	row := value.Lazy([]byte(r.Value))
	key, _ := row.Get("_key")
	whole := key.Str()
	if c, ok := f.Collection(r.Target); ok && c.Placement.IsBare(whole) {
		whole = b.Shard + ":" + whole
	}
	doc, known := written[[2]string{r.Target, whole}]
	if !known && r.Before != "" {
		switch d, found, err := f.Get(ctx, r.Target, whole); {
		case err != nil:
			return err
		case found:
			if doc, w.IfRev = value.Lazy(d.AppendServed(nil)), d.Rev(); w.Op == fabric.Upsert {
				w.Op, w.Key, w.Document = fabric.Replace, whole, w.Document.Without("_key")
			}
		case w.Op == fabric.Upsert:
			w.Op = fabric.Insert
		}
	}
	if written[[2]string{r.Target, whole}] = r.Change.Apply(doc, row); r.Before == "" {
		return nil
	}
	differs := func(m value.Member) bool {
		stored, _ := doc.Get(m.Name)
		return !value.Equal(stored, m.Value)
	}
	if absent := r.Before == "null"; absent != doc.IsNull() || !absent && slices.ContainsFunc(value.Lazy([]byte(r.Before)).Members(), differs) {
		return errcode.Fail(errcode.RevisionConflict, "a document of %s has changed since the pipeline read it", errcode.Quote(r.Target))
	}
	return nil
}

// qualifyKey prefixes a key with the region's name, so that rows of different regions cannot replace each other.
func (b *Batch) qualifyKey(key string) string {
	if key == "" || strings.HasPrefix(key, b.Region+":") {
		return key
	}
	return b.Region + ":" + key
}

func (b *Batch) write(r *Row) fabric.Write {
	doc := value.Lazy([]byte(r.Value))
	if key, _ := doc.Get("_key"); key.Kind() == value.KindString && !r.Plain {
		doc = doc.With("_key", value.String(b.qualifyKey(key.Str())))
	}
	w := fabric.NewWrite(fabric.Upsert, r.Target, "", doc)
	w.KeepFiles = true
	switch key, _ := doc.Get("_key"); r.Change {
	case Patch:
		w.Op, w.Key, w.Document, w.MergeObjects = fabric.Update, key.Str(), doc.Without("_key"), false
	case Remove:
		w.Op, w.Key, w.Document, w.IgnoreAbsent = fabric.Remove, key.Str(), value.Null(), true
	}
	w.Depth = r.Depth // a hop count, which ends loops of jobs that trigger each other
	return w
}

func (b *Batch) message(parent *fabric.Fabric, r *Row) codec.Message {
	key := r.Key
	if coll, ok := parent.FindStream(stream.Unshadowed(parent, r.Target)); ok && coll.Stream != nil && coll.Stream.Compact != 0 && !r.Plain {
		key = b.qualifyKey(key)
	}
	properties := value.Lazy([]byte(cmp.Or(r.Properties, "{}")))
	if b.Shard == "" {
		properties = properties.With(RegionProperty, value.String(b.Region))
	}
	return codec.Message{Key: []byte(key), EventTime: r.EventTime, Due: r.Due, Properties: value.AppendJSON(nil, consumer.WithDepth(properties, r.Depth)), Payload: []byte(r.Value), JSON: true}
}

// causedByRow reports whether the parent would refuse the same batch again because of a row's content.
func causedByRow(err error) bool {
	e := errcode.From(err)
	switch e.Code {
	case errcode.WriteConflict, errcode.CollectionNotFound, errcode.FabricNotFound, errcode.RegionNotFound, errcode.WrongScope, errcode.TenantLimit, errcode.ReadOnly, errcode.UpgradeNeeded:
		return false
	}
	return !e.Undecided() && errcode.Lookup(e.Code).Status < 500
}
