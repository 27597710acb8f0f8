package command

import (
	"context"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// Item is the outcome of one write among many: a reply or an error.
type Item = api.Item

// WriteMany writes documents, each of which fails alone unless the command is atomic.
type WriteMany struct {
	Op         Op
	Collection string
	Items      []value.Value // documents; a removal also takes keys and handles
	Atomic     bool          // all or none, which needs all in one region
	Options    api.WriteOptions
}

// Name implements Command.
func (WriteMany) Name() string { return "write-many" }

// Address implements Command.
func (w WriteMany) Address() Address {
	a := Write{Op: w.Op, Collection: w.Collection}.Address()
	if w.Op == Remove {
		a.Operation = "removeDocuments"
	}
	return a
}

// Run implements Command.
func (w WriteMany) Run(ctx context.Context, s *api.Service, c *api.Call) ([]Item, error) {
	if w.Atomic {
		return s.WriteAll(ctx, c, w.Op, w.Collection, w.Items, &w.Options)
	}
	return s.WriteMany(ctx, c, w.Op, w.Collection, w.Items, &w.Options)
}

// Split implements Splitter.
func (w WriteMany) Split(rows *api.PlacedRows) ([]Part[WriteMany, []Item], error) {
	if err := checkItemCount(len(w.Items), rows.Limits().Items); err != nil {
		return nil, err
	}
	parts := byRegion[WriteMany, []Item](w.Items, w.locator(rows), func(items []value.Value) WriteMany {
		part := w
		part.Items = items
		return part
	})
	if !w.Atomic {
		return w.inWaves(rows, parts), nil
	}
	if err := requireRegions(parts); err != nil {
		return nil, err
	}
	if len(parts) > 1 {
		e := errcode.Fail(errcode.WrongScope, "a transaction writes one region, and these rows belong to %s and %s", parts[0].Region, parts[1].Region)
		e.Index = parts[1].Positions[0]
		return nil, e.WithHelp("Send one request for each region, or leave out `transaction=all` or `complete=true`.")
	}
	return parts, nil
}

// locator keeps the documents of a transaction that fit any shard with its other documents.
func (w WriteMany) locator(rows *api.PlacedRows) func(value.Value) (string, error) {
	locate := itemLocator(rows, w.Op)
	if !w.Atomic || w.Op != Insert {
		return locate
	}
	isDecisive := func(item value.Value) bool { return !regional.FitsAnyShard(rows.Placement, "", item) }
	leader := max(0, slices.IndexFunc(w.Items, isDecisive))
	shardOfLeader := sync.OnceValues(func() (string, error) { return locate(w.Items[leader]) })
	return func(item value.Value) (string, error) {
		if !isDecisive(item) {
			if shard, err := shardOfLeader(); err == nil {
				return shard, nil
			}
		}
		return locate(item)
	}
}

func itemLocator(rows *api.PlacedRows, op Op) func(value.Value) (string, error) {
	return func(item value.Value) (string, error) { return rows.RegionOfItem(op, item) }
}

// Merge implements Splitter.
func (WriteMany) Merge(_ *api.PlacedRows, parts []Part[WriteMany, []Item]) ([]Item, error) {
	return mergeItems(parts)
}

// mergeItems gives the error of a region to each of its items. It fails only if all regions have failed for the same reason.
func mergeItems[C any](parts []Part[C, []Item]) ([]Item, error) {
	var failures []*errcode.Error
	for i := range parts {
		if parts[i].Region != "" {
			failures = append(failures, parts[i].Failure())
		}
	}
	differs := func(e *errcode.Error) bool { return e == nil || e.Code != failures[0].Code }
	if len(failures) > 0 && !slices.ContainsFunc(failures, differs) {
		return nil, pickError(failures)
	}
	return inOrder(parts, func(p *Part[C, []Item]) []Item {
		if p.Err != nil {
			return slices.Repeat([]Item{{Err: p.itemFailure()}}, len(p.Positions))
		}
		return p.Result
	})
}

// Code implements Command.
func (w WriteMany) Code(c *Coder) WriteMany {
	Int(c, &w.Op)
	c.String(&w.Collection)
	Slice(c, &w.Items, (*Coder).Value)
	c.Bools(&w.Atomic)
	codeWriteOptions(c, &w.Options)
	return w
}

// CodeResult implements Command.
func (WriteMany) CodeResult(c *Coder, done *[]Item) { Slice(c, done, codeItem) }

func codeItem(c *Coder, item *Item) {
	codeWriteReply(c, &item.Reply)
	c.Failure(&item.Err)
}

// WriteValues sets or removes key-values, each of which fails alone.
type WriteValues struct {
	Collection string
	Items      []value.Value // objects with _key and value, or the keys to remove
	Remove     bool
	Sync       api.Sync
}

// Name implements Command.
func (WriteValues) Name() string { return "write-values" }

// Address implements Command.
func (w WriteValues) Address() Address {
	a := Address{Operation: "setValues", Target: api.Target{Collection: w.Collection}}
	if w.Remove {
		a.Operation = "removeValues"
	}
	return a
}

// Run implements Command.
func (w WriteValues) Run(ctx context.Context, s *api.Service, c *api.Call) (done []Item, err error) {
	if w.Remove {
		done, err = s.KVDeleteMany(ctx, c, w.Collection, w.Items, w.Sync)
	} else {
		done, err = s.KVSet(ctx, c, w.Collection, w.Items, w.Sync)
	}
	c.AuditAs(w.Refusal(done))
	return done, err
}

// Refusal returns the error that stands for a result whose items have all failed, or nil. An item that may still be written comes
// first, because the client must not take the command for one without effect.
func (WriteValues) Refusal(done []Item) *errcode.Error {
	var first *errcode.Error
	for i := range done {
		switch e := done[i].Err; {
		case e == nil:
			return nil
		case first == nil, e.MayHaveWritten() && !first.MayHaveWritten():
			first = e
		}
	}
	if first != nil && first.Code == errcode.KeyNotFound { // what is not there need not be removed
		return nil
	}
	return first
}

// Split implements Splitter.
func (w WriteValues) Split(rows *api.PlacedRows) ([]Part[WriteValues, []Item], error) {
	if err := rows.CheckKeyValues(); err != nil {
		return nil, err
	}
	if err := checkItemCount(len(w.Items), rows.Limits().Items); err != nil {
		return nil, err
	}
	op := Insert
	if w.Remove {
		op = Remove
	}
	return byRegion[WriteValues, []Item](w.Items, itemLocator(rows, op), func(items []value.Value) WriteValues {
		part := w
		part.Items = items
		return part
	}), nil
}

// Merge implements Splitter.
func (w WriteValues) Merge(rows *api.PlacedRows, parts []Part[WriteValues, []Item]) ([]Item, error) {
	done, err := mergeItems(parts)
	rows.AuditAs(w.Refusal(done))
	return done, err
}

// Code implements Command.
func (w WriteValues) Code(c *Coder) WriteValues {
	c.String(&w.Collection)
	Slice(c, &w.Items, (*Coder).Value)
	c.Bools(&w.Remove)
	Int(c, &w.Sync)
	return w
}

// CodeResult implements Command.
func (WriteValues) CodeResult(c *Coder, done *[]Item) { Slice(c, done, codeItem) }
