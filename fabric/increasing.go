package fabric

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// An increasing field is a max register, such as the highest bid of an auction. A location refuses a write that does not raise it,
// and concurrent writes merge by maximum. A collection declares such fields among its constraints (Promises; "invariants" in the
// API).
//
// To end the auction, a client seals the field, which closes it to further writes. Other locations accept bids until the seal
// reaches them, so commit timestamps decide: every raise before the earliest seal counts, wherever it was written. The value can
// therefore still change after a seal. It is final when no such raise and no earlier seal can still arrive.

// The failures of writes to increasing fields.
const (
	NotRaised      Code = "not-raised"
	Sealed         Code = "sealed"
	PromisePending Code = "promise-pending" // not every location knows the declaration yet
)

// IncreasingState is the state of an increasing field of a document.
type IncreasingState struct {
	Field  string
	Sealed clock.Time // the time of the earliest seal that is known here, 0 for none
	// Final means that the value is the same at every location and cannot change.
	Final bool
	// Settled means that every location has the seal, and that all writes which were concurrent with it are here. The value is then final.
	Settled bool
	Value   value.Value // what the document shows at the field
	Present bool        // the document has the field
}

// increaseChanges is what a transaction does to the increasing fields of a document.
type increaseChanges struct {
	seals  []value.Path // the fields that the transaction seals
	raised bool         // the transaction raises a field
}

// addIncreasing gives a collection that is about to be declared the merge rules of its increasing fields.
func addIncreasing(c *Collection) (err error) {
	for _, field := range c.Promises.Increasing {
		if c.CRDT, err = schema.WithIncreasing(c.CRDT, field); err != nil {
			return failure(BadArgument, "invariants.increasing: %v", err).in(c.Name, "").from(err)
		}
	}
	return nil
}

// checkStillIncreasing refuses to withdraw an increasing declaration, because the stored values merge by maximum permanently.
func checkStillIncreasing(current, next *schema.Promises) error {
	for _, field := range current.Increasing {
		if !slices.Contains(next.Increasing, field) {
			return failure(BadArgument, "invariants.increasing: the declaration of %s cannot be removed, because its values permanently merge by maximum: use another field", field)
		}
	}
	return nil
}

// checkRaisedPaths refuses merge rules that would move an increasing field from an object to its member.
func checkRaisedPaths(c *Collection, next crdt.Declarations) error {
	for _, path := range c.RaisedPaths() {
		if rule := c.CRDT.At(path); rule.Type == crdt.Increasing && next.At(path).Type != crdt.Increasing {
			return failure(BadArgument, "crdt declaration: %s merges as one unit, because its member %s is increasing: declare a field outside it", path, rule.By).in(c.Name, "")
		}
	}
	return nil
}

// seal adds a seal to d, the pending change of one document in the transaction p. The write names the field as {"field": ...}; the
// name may be empty if the collection has only one increasing field.
func (d *writing) seal(p *Prepared, w *Write, r pendingResult) *Error {
	name, _ := w.Document.Get("field")
	path, bad := pathToSeal(d.collection, name.Str())
	if bad != nil {
		return bad.in(w.Collection, w.Key)
	}
	d.dirty, d.seals = true, append(d.seals, path)
	p.results = append(p.results, r)
	return nil
}

// sealWrites returns the writes that repeat the seals of an interactive transaction at its commit.
func (d *writing) sealWrites() (out []Write) {
	for _, field := range d.collection.Promises.Increasing {
		if _, path, _ := d.collection.IncreasingField(field); slices.ContainsFunc(d.seals, path.Equal) {
			out = append(out, NewWrite(SealField, d.collection.Name, d.key, value.Object().With("field", value.String(field))))
		}
	}
	return out
}

// pathToSeal returns the path of the field to seal. Every location must know the field as increasing, or one could still write it
// freely.
func pathToSeal(collection *schema.Collection, name string) (value.Path, *Error) {
	field, path, found := collection.IncreasingField(name)
	if !found {
		return nil, notIncreasingError(collection, name)
	}
	knownEverywhere := collection.Active(schema.NameOf(schema.Increasing, field))
	if !knownEverywhere {
		return nil, failure(PromisePending, "a location may not know yet that %s only increases", field)
	}
	return path, nil
}

func notIncreasingError(collection *schema.Collection, name string) *Error {
	if name == "" {
		return failure(BadArgument, "name the field: %d fields of the collection are declared as increasing", len(collection.Promises.Increasing))
	}
	return failure(BadArgument, "%.100q is not declared as increasing: seal a field that the invariants of the collection name under increasing", name)
}

// appendSeals appends the seal operations to those that change the content, and records whether a field is raised.
func (d *writing) appendSeals(ops []crdt.Op) []crdt.Op {
	for i := range ops {
		d.raised = d.raised || ops[i].Kind == crdt.OpRaise
	}
	if d.exists {
		for _, path := range d.seals {
			ops = append(ops, crdt.Op{Kind: crdt.OpSeal, Path: path})
		}
	}
	return ops
}

// reportExcluded records the raises that a location has acknowledged, and that a concurrent seal excludes. Timestamps decide that, so
// after a wrong clock the application needs the record to correct the result.
func (m *merging) reportExcluded(d *writing, doc *crdt.Document, ops []crdt.Op) {
	for i := range ops {
		if ops[i].Kind != crdt.OpRaise && ops[i].Kind != crdt.OpSeal {
			continue
		}
		raises, seal := doc.ExcludedBy(m.entry.Stamp, ops[i].Path)
		for _, raise := range raises {
			kept, present := doc.HiddenView(d.collection.CRDT).At(ops[i].Path)
			m.conflictAt(raise.Stamp, ConflictRecord{Collection: d.collection.Name, Key: d.key, Path: ops[i].Path.String(), Reason: "sealed", At: m.wallMs,
				Kept: ConflictSide{Value: kept, Present: present, Stamp: seal.Stamp}, Lost: ConflictSide{Value: raise.Value, Present: true, Stamp: raise.Stamp}})
		}
	}
}

// inexpressible returns the client's error for a change that the CRDT types of the document's fields do not allow.
func (d *writing) inexpressible(err error) *Error {
	var notRaised *crdt.NotRaisedError
	var sealed *crdt.SealedError
	// If the field is sealed, report that rather than the failure to raise it: no value would have been accepted.
	if errors.As(err, &notRaised) {
		if doc, failed := codec.DecodeDocument(d.old); failed == nil {
			if seal, found := doc.Sealed(notRaised.Path); found {
				sealed = &crdt.SealedError{Path: notRaised.Path, At: seal.At}
			}
		}
	}
	if sealed != nil || errors.As(err, &sealed) {
		e := failure(Sealed, "%s, since %s", sealed.Path, formatWallTime(sealed.At))
		e.Present, _ = d.oldValue.At(sealed.Path)
		return e.in(d.collection.Name, d.key).from(err)
	}
	if notRaised != nil {
		e := failure(NotRaised, "%s is %.200s, and accepts only a greater value", notRaised.Path, notRaised.Present)
		if notRaised.Removes {
			e = failure(NotRaised, "%s cannot be removed or changed into something else: remove the document to reset it", notRaised.Path)
		}
		e.Present = notRaised.Present
		return e.in(d.collection.Name, d.key).from(err)
	}
	return failure(NotExpressible, "%v", err).in(d.collection.Name, d.key).from(err)
}

func formatWallTime(t clock.Time) string {
	return time.UnixMilli(t.Millis()).UTC().Format("2006-01-02T15:04:05.000Z")
}

// IncreasingState returns the state of an increasing field. An empty name selects the only one.
func (v *View) IncreasingState(collection, key, name string) (IncreasingState, error) {
	var out IncreasingState
	c, err := v.collection(collection)
	if err != nil {
		return out, err
	}
	field, path, found := c.IncreasingField(name)
	if !found {
		return out, notIncreasingError(c, name).in(collection, key)
	}
	record, found, err := v.reader.Get(v.core.keys.Document(nil, c.Number, key))
	if err != nil {
		return out, err
	}
	if !found || codec.RecordHidden(record) || c.Expiring() && v.Expired(c, value.Lazy(codec.RecordText(record))) {
		return out, failure(NotFound, "document %q does not exist", key).in(collection, key)
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return out, corrupt([]byte(collection+"/"+key), err)
	}
	out.Field = field
	content := doc.HiddenView(c.CRDT) // skips the check for deletion, which RecordHidden made above
	out.Value, out.Present = content.At(path)
	if seal, sealed := doc.Sealed(path); sealed {
		compacted := seal.Stamp.IsZero() // happens only once all locations have the seal
		// The watermark is the time up to which the writes of all locations are applied here. v.state is no newer than the view's
		// snapshot, so the snapshot has those writes.
		out.Sealed, out.Final = seal.At, compacted || seal.At <= v.state.watermark
		out.Settled = compacted || v.state.stable.Covers(seal.Stamp)
	}
	return out, nil
}

// Stable returns the commits that every location has. The view has all writes that were concurrent with them.
func (v *View) Stable() clock.Vector { return v.state.stable }

// Seal closes an increasing field. It changes nothing when the field is sealed already.
func (ps *Promises) Seal(ctx context.Context, collection, key, field string) (Receipt, error) {
	argument := value.Object(value.Member{Name: "field", Value: value.String(field)})
	receipt, err := ps.fabric.Commit(ctx, Transaction{Writes: []Write{{Op: SealField, Collection: collection, Key: key, Document: argument}}})
	if CodeOf(err) == Sealed {
		return Receipt{Vector: ps.fabric.Seen()}, nil
	}
	return receipt, err
}

// AwaitIncreasingState returns the durable state of an increasing field. With final it waits until the value of a sealed field is
// final; it does not wait for a seal.
func (ps *Promises) AwaitIncreasingState(ctx context.Context, collection, key, field string, final bool) (IncreasingState, error) {
	f := ps.fabric
	for {
		wake := f.pipeline.changed.wait()
		v := f.View()
		out, err := v.IncreasingState(collection, key, field)
		lastCommit, core := v.Number(), v.core
		_ = v.Close()
		if err == nil {
			err = f.Settle(ctx, lastCommit) // waits until what the view showed is durable
		}
		if err == nil && out.Final {
			err = core.promises.AwaitDeputy(ctx, nil, false) // the winning bid may be known only here
		}
		if err != nil || out.Final || out.Sealed == 0 || !final {
			return out, err
		}
		f.pipeline.markActive() // the watermark does not advance while the fabric is idle
		select {
		case <-wake:
		case <-f.Core().retired.done: // the local replica was replaced or closed
			if err := f.pipeline.gate.closed(); err != nil {
				return out, err
			}
		case <-ctx.Done():
			return out, timedOut(ctx, fmt.Sprintf("%s is sealed, but an unreachable location may still have an earlier write of it", field))
		}
	}
}
