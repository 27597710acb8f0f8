package searchcatalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Views and indexes merge separately, so concurrent changes can leave a link without its index, or an index without a link. Each location
// makes the indexes follow the views. It waits first, because a change of an index can arrive through a region before that of its view.
const (
	checkInterval = 2 * time.Second
	rebuildAfter  = 4 * time.Second
	dropAfter     = time.Minute
	retryAfter    = time.Minute
)

// mismatch is a view that lacks an index or, without a view, a hidden index or reservation that no view needs.
type mismatch struct {
	view string
	link rows.Link
}

// Maintain repairs the hidden indexes until ctx ends. The catalog must have all rights.
func (c *Catalog) Maintain(ctx context.Context, clock env.Clock, report func(error)) {
	changed := make(chan struct{}, 1)
	defer c.cfg.Fabric.Observers().Watch(reserved.Views, changed)() // it also signals changes of the schema
	var due map[mismatch]time.Duration
	for env.Sleep(ctx, clock, checkInterval) == nil {
		var err error
		if due, err = c.repair(ctx, due, clock.Monotonic()); err != nil && ctx.Err() == nil && c.cfg.Fabric.WritesRefused() == nil {
			report(err)
		}
		if err == nil && len(due) == 0 {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// repair removes the mismatches that are due. It returns when each one that it has found is due next.
func (c *Catalog) repair(ctx context.Context, due map[mismatch]time.Duration, now time.Duration) (map[mismatch]time.Duration, error) {
	found, err := c.mismatches(ctx)
	next, drops := map[mismatch]time.Duration{}, map[rows.Link]bool{}
	for _, m := range found {
		switch at, known := due[m]; {
		case !known && m.view == "":
			next[m] = now + dropAfter
		case !known:
			next[m] = now + rebuildAfter
		case now < at:
			next[m] = at
		case m.view == "":
			next[m], drops[m.link] = now+retryAfter, true
		default:
			if failure := c.locked(ctx, func() error { return c.rebuild(ctx, m.view) }); failure != nil {
				next[m], err = now+retryAfter, errors.Join(err, fmt.Errorf("view %s: %w", m.view, failure))
			}
		}
	}
	if len(drops) > 0 {
		err = errors.Join(err, c.locked(ctx, func() error { return c.dropLinks(ctx, func(l rows.Link) bool { return drops[l] }) }))
	}
	return next, err
}

// rebuild builds the missing indexes of a view. It does not write the view, because that could undo a change at another location.
func (c *Catalog) rebuild(ctx context.Context, name string) error {
	v, err := c.reparse(ctx, name)
	if err != nil {
		return err
	}
	err = c.buildLinks(ctx, v)
	return errors.Join(err, c.dropLinks(ctx, func(rows.Link) bool { return false })) // ends the reservation
}

// reparse returns a stored view with the definitions of its indexes.
func (c *Catalog) reparse(ctx context.Context, name string) (*View, error) {
	stored, err := c.View(ctx, name)
	if err != nil {
		return nil, err
	}
	v, err := ParseView(name, stored.Type, stored.patched(value.Object()), c.Resolver(ctx))
	if err == nil && !slices.Equal(v.Links, stored.Links) {
		return nil, errors.New("one of its analyzers was redefined: replace the view")
	}
	return v, err
}

// CanRebuild reports whether Maintain can restore the indexes that a view lacks, so that a query may wait for them.
func (c *Catalog) CanRebuild(ctx context.Context, name string) bool {
	unrestricted := *c
	unrestricted.cfg.Rights = nil
	v, err := unrestricted.reparse(ctx, name)
	if err == nil {
		_, err = unrestricted.checkLinks(v)
	}
	return err == nil
}

func (c *Catalog) mismatches(ctx context.Context) (found []mismatch, _ error) {
	views, err := c.stored(ctx)
	if err != nil || !c.exists(reserved.Views) {
		return nil, err
	}
	used := map[rows.Link]bool{}
	for _, v := range views {
		for _, l := range v.Links {
			if used[l] = true; v.isReservation() {
				found = append(found, mismatch{link: l})
			}
		}
		if !v.isReservation() && slices.ContainsFunc(v.Links, func(l rows.Link) bool { return !c.isDangling(l) && c.LacksIndex(l) }) {
			found = append(found, mismatch{view: v.Name})
		}
	}
	for _, coll := range c.cfg.Fabric.Schema().All() {
		for _, x := range coll.Indexes {
			if l := (rows.Link{Collection: coll.Name, Index: x.Name}); IsLink(x.Name) && !coll.Staged() && !used[l] {
				found = append(found, mismatch{link: l})
			}
		}
	}
	return found, nil
}
