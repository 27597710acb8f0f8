// Package changeset joins the decisive writes of several operations in one commit. A deploy uses it to switch the code and the schemas
// of an application together.
//
// An operation takes part by passing its decisive write to Write or Update, and what depends on it to Then. Without a Set in the
// context these act at once, so the operation has one implementation for both cases.
package changeset

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// maxBytes keeps the commit below the size of the largest transaction.
const maxBytes = 120 << 20

// Set collects changes of one fabric. It belongs to one goroutine.
type Set struct {
	fabric   *fabric.Fabric
	changes  []fabric.SchemaChange
	bytes    int
	then     []func(context.Context) error
	deferred []func()
	start    clock.Time // zero before the commit
}

type contextKey struct{}

// Begin returns an empty set, and the context for the operations that take part. The caller ends it with Close.
func Begin(ctx context.Context, f *fabric.Fabric) (*Set, context.Context) {
	s := &Set{fabric: f}
	return s, context.WithValue(ctx, contextKey{}, s)
}

func open(ctx context.Context) *Set {
	if s, ok := ctx.Value(contextKey{}).(*Set); ok && s.start == 0 {
		return s
	}
	return nil
}

// IsOpen reports whether ctx has a set that collects changes.
func IsOpen(ctx context.Context) bool { return open(ctx) != nil }

// Write commits the writes of t, now or with the set. In the latter case the receipt is empty.
func Write(ctx context.Context, f *fabric.Fabric, t fabric.Transaction) (fabric.Receipt, error) {
	s := open(ctx)
	if s == nil || s.fabric != f {
		return f.Commit(ctx, t)
	}
	for _, w := range t.Writes {
		for _, m := range w.Document.Members() {
			s.bytes += len(m.Value.Str())
		}
	}
	if s.bytes > maxBytes {
		return fabric.Receipt{}, &fabric.Error{Code: fabric.BadArgument, Index: -1, Message: fmt.Sprintf("one deploy can change %d MiB of code: change fewer functions at once", maxBytes>>20)}
	}
	s.changes = append(s.changes, func(*schema.Schema) ([]fabric.Write, error) { return t.Writes, nil })
	return fabric.Receipt{}, nil
}

// Update commits a change of the schema, now or with the set.
func Update(ctx context.Context, f *fabric.Fabric, change fabric.SchemaChange) error {
	s := open(ctx)
	if s == nil || s.fabric != f {
		return f.SchemaUpdate(ctx, change)
	}
	s.changes = append(s.changes, change)
	return nil
}

// Then runs do when the earlier writes of the operation are committed.
func Then(ctx context.Context, do func(context.Context) error) error {
	s := open(ctx)
	if s == nil {
		return do(ctx)
	}
	s.then = append(s.then, do)
	return nil
}

// Release runs do when the outcome of the operation is known, for example to release a lock.
func Release(ctx context.Context, do func()) {
	if s := open(ctx); s != nil {
		s.deferred = append(s.deferred, do)
	} else {
		do()
	}
}

// Start returns, in a function of Then, a time just before the commit of the set. It is zero without a set.
func Start(ctx context.Context) clock.Time {
	if s, ok := ctx.Value(contextKey{}).(*Set); ok {
		return s.start
	}
	return 0
}

// Commit commits all changes, or none.
func (s *Set) Commit(ctx context.Context) error {
	s.start = s.fabric.Seen().Newest() + 1
	return s.fabric.SchemaUpdate(ctx, func(current *schema.Schema) (all []fabric.Write, _ error) {
		for _, change := range s.changes {
			writes, err := change(current)
			if err != nil {
				return nil, err
			}
			all = append(all, writes...)
		}
		return all, nil
	})
}

// Finish runs all functions of Then after a successful Commit.
func (s *Set) Finish(ctx context.Context) (err error) {
	for _, do := range s.then {
		err = errors.Join(err, do(context.WithValue(ctx, contextKey{}, s)))
	}
	return err
}

// Close runs the functions of Release.
func (s *Set) Close() {
	for _, do := range s.deferred {
		do()
	}
}

// SwitchedAt returns the time of the last switch of a fabric's application that this location has, or 0. f may be a region.
func SwitchedAt(f *fabric.Fabric) int64 {
	if f.Scope.Region != "" {
		if f = f.Scope.Parent(); f == nil {
			return 0
		}
	}
	if c, ok := f.Collection(reserved.AppliedData); ok {
		return c.SwitchedAt
	}
	return 0
}
