package searchcatalog

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
)

// Every change of a view ends by dropping all hidden indexes that nothing uses, which also cleans up after crashes and lost races. An
// index that another location is still building has no view yet. So that location first stores a reservation: a view without a type,
// which replicates ahead of the index.

const (
	reservationPrefix = "_building:" // followed by the location
	cleanupTimeout    = 30 * time.Second
)

func (v *View) isReservation() bool { return v.Type == "" }

// reserve keeps other locations from dropping hidden indexes until the current change ends.
func (c *Catalog) reserve(ctx context.Context, links ...rows.Link) error {
	reservation := View{View: rows.View{Name: reservationPrefix + c.cfg.Location, Links: links}}
	return c.commit(ctx, reservation.write())
}

// change runs a change of views, and cleans up even if it fails or its caller has left.
func (c *Catalog) change(ctx context.Context, do func() error) error {
	return c.locked(ctx, func() error {
		err := do()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		return cmp.Or(err, c.dropUnusedLinks(ctx))
	})
}

// dropUnusedLinks also ends the reservations of this location and of removed ones. The caller holds the lock.
func (c *Catalog) dropUnusedLinks(ctx context.Context) error {
	return c.dropLinks(ctx, func(rows.Link) bool { return true })
}

// dropLinks is dropUnusedLinks for the indexes that are due.
func (c *Catalog) dropLinks(ctx context.Context, isDue func(rows.Link) bool) error {
	defer c.cfg.Observe()
	collections := c.cfg.Fabric.Schema().All() // before the views, which then have the reservations of all these indexes
	views, err := c.stored(ctx)
	if err != nil {
		return err
	}
	used := map[rows.Link]bool{}
	for _, v := range views {
		if location, ok := strings.CutPrefix(v.Name, reservationPrefix); !ok || location != c.cfg.Location && c.cfg.IsLocation(location) {
			for _, l := range v.Links {
				used[l] = true
			}
		} else if err := c.commit(ctx, removal(reserved.Views, v.Name)); err != nil {
			return err
		}
	}
	for _, coll := range collections {
		for _, x := range coll.Indexes {
			if l := (rows.Link{Collection: coll.Name, Index: x.Name}); !IsLink(x.Name) || coll.Staged() || used[l] || !isDue(l) {
				continue
			}
			_, err := c.cfg.Fabric.DropIndex(ctx, coll.Name, x.Name)
			if err != nil && fabric.CodeOf(err) != fabric.IndexNotFound && fabric.CodeOf(err) != fabric.CollectionNotFound {
				return err
			}
		}
	}
	return nil
}

// administeredCollection finds a collection whose indexes the caller may change.
func (c *Catalog) administeredCollection(name string) (*fabric.Collection, error) {
	coll, ok := c.cfg.Fabric.Collection(name)
	switch rights := c.cfg.Rights; {
	case !ok || reserved.Hidden(name) || rights != nil && rights.Collection(name).Right() == 0:
		return nil, errcode.Fail(errcode.CollectionNotFound, "%s", errcode.Quote(name))
	case rights != nil && !(rights.Collection(name).Right().Has(policy.Admin) && rights.Collection(name).Whole()):
		return nil, errcode.Fail(errcode.Forbidden, "a view of %s needs the right to administer all its rows and fields", errcode.Quote(name))
	}
	return coll, nil
}

// checkLinks returns the index of each link.
func (c *Catalog) checkLinks(v *View) (specs []fabric.IndexSpec, err error) {
	var first *fabric.Collection
	for _, l := range v.Links {
		coll, err := c.administeredCollection(l.Collection)
		if err != nil {
			return nil, err
		}
		switch first = cmp.Or(first, coll); {
		case !coll.HoldsDocuments() || coll.Staged() || coll.Name[0] == '_':
			return nil, invalid("%s is a stream, a time series, or a system or staged collection: link an ordinary collection", coll.Name)
		case coll.Local || coll.Derived:
			return nil, invalid("%s is local or materialized, and a view links only replicated collections: give it an index, and search it directly", coll.Name)
		case coll.Placement.String() != first.Placement.String():
			return nil, invalid("%s and %s have different placements: create a view for each", first.Name, coll.Name)
		}
		spec := v.indexes[l.Collection]
		if v.Type == typeAlias {
			x, _ := coll.IndexNamed(l.Index)
			if x.Inverted == nil || x.Name != l.Index || IsLink(x.Name) {
				return nil, invalid("%s has no inverted index with the name %s: create it first", coll.Name, errcode.Quote(l.Index))
			}
			spec = x.IndexSpec
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// placementOf describes where the collections of a view are stored.
func (c *Catalog) placementOf(v *View) string {
	for _, l := range v.Links {
		if coll, ok := c.cfg.Fabric.Collection(l.Collection); ok && coll.Placement != nil {
			return coll.Placement.String()
		}
	}
	return ""
}

// LacksIndex reports whether the index of a link does not exist.
func (c *Catalog) LacksIndex(l rows.Link) bool {
	coll, ok := c.cfg.Fabric.Collection(l.Collection)
	if ok {
		_, ok = coll.IndexNamed(l.Index)
	}
	return !ok
}

// buildLinks waits until the indexes of a view are built.
func (c *Catalog) buildLinks(ctx context.Context, v *View) error {
	specs, err := c.checkLinks(v)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(v.Links, c.LacksIndex) {
		if err := c.reserve(ctx, v.Links...); err != nil {
			return err
		}
	}
	for i, l := range v.Links {
		if err := c.cfg.Build(ctx, l.Collection, specs[i]); err != nil {
			return err
		}
	}
	return nil
}

// viewsOf lists the views and reservations that link a collection, including those hidden from the caller.
func (c *Catalog) viewsOf(ctx context.Context, collection string) ([]*View, error) {
	views, err := c.stored(ctx)
	return slices.DeleteFunc(views, func(v *View) bool { return v.indexOf(collection) == "" }), err
}

// indexOf returns the name of the index through which the view links a collection, or "".
func (v *View) indexOf(collection string) string {
	for _, l := range v.Links {
		if l.Collection == collection {
			return l.Index
		}
	}
	return ""
}

// PrepareCollection precedes the creation of a collection. It refuses the name of a view, and removes links to an earlier collection.
func (c *Catalog) PrepareCollection(ctx context.Context, name string) error {
	if c.exists(name) {
		return nil
	}
	if err := c.checkNoView(ctx, name); err != nil {
		return err
	}
	return c.Unlink(ctx, name)
}

// Unlink takes a dropped collection out of all views, so that a later one of its name is in none.
func (c *Catalog) Unlink(ctx context.Context, collection string) error {
	if views, err := c.viewsOf(ctx, collection); len(views) == 0 { // most drops need not wait for the lock
		return err
	}
	return c.change(ctx, func() error {
		views, err := c.viewsOf(ctx, collection)
		for _, v := range views {
			if err == nil && !v.isReservation() && v.RemoveLinks(c.isDangling) {
				err = c.commit(ctx, v.write())
			}
		}
		return err
	})
}

// WithLinksCopied gives a staged collection the indexes that views use in the one that it replaces, and then calls publish.
func (c *Catalog) WithLinksCopied(ctx context.Context, from, staged string, publish func() error) error {
	if views, err := c.viewsOf(ctx, from); err != nil {
		return err
	} else if len(views) == 0 {
		return publish()
	}
	next, ok := c.cfg.Fabric.Collection(staged)
	if !ok {
		return errcode.Fail(errcode.CollectionNotFound, "%s", errcode.Quote(staged))
	} else if next.Local {
		return invalid("%s is in a view, so a local collection cannot replace it: remove the link first", from)
	}
	return c.change(ctx, func() error {
		views, err := c.viewsOf(ctx, from)
		old, exists := c.cfg.Fabric.Collection(from)
		for i := 0; exists && err == nil && i < len(views); i++ {
			if x, ok := old.IndexNamed(views[i].indexOf(from)); ok {
				if own, _ := next.IndexNamed(x.Name); own.Inverted != nil { // an alias follows the name, even to another definition
					x = own
				}
				err = c.cfg.Build(ctx, staged, x.IndexSpec)
			}
		}
		if err != nil {
			return err
		}
		return publish()
	})
}

// UnlessAliased calls drop unless a view names the index.
func (c *Catalog) UnlessAliased(ctx context.Context, collection, index string, drop func() error) error {
	return c.locked(ctx, func() error {
		views, err := c.viewsOf(ctx, collection)
		if err != nil {
			return err
		}
		for _, v := range views {
			switch {
			case v.isReservation() || v.indexOf(collection) != index:
			case c.isHidden(v):
				return errcode.Fail(errcode.SearchDefinitionInUse, "a view uses the index %s", errcode.Quote(index))
			default:
				return errcode.Fail(errcode.SearchDefinitionInUse, "the view %s uses the index %s", errcode.Quote(v.Name), errcode.Quote(index))
			}
		}
		return drop()
	})
}
