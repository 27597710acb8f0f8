package migration

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// After the switch, each location migrates the late rows that it has written itself. So no two handle the same marker, and none needs the lock.

// ErrNotYet says that late rows have to wait for something that is on its way.
var ErrNotYet = errors.New("the late rows cannot be migrated yet")

func migrated(f *fabric.Fabric) []*fabric.Collection {
	return slices.DeleteFunc(slices.Clone(f.Schema().All()), func(c *fabric.Collection) bool { return !c.Versions.Migrated || c.DefinitionOnly() })
}

// MigrateOwn closes this location's gaps in a scope, and brings its late rows to the level of the active version. It returns their number.
func (r *Runner) MigrateOwn(ctx context.Context) (rows int64, err error) {
	collections := migrated(r.Fabric)
	if len(collections) == 0 {
		return 0, nil
	}
	if r.parent, err = scope.DefiningFabric(r.Fabric); err != nil {
		return 0, err
	}
	if err := r.closeOwnGaps(ctx, collections); err != nil {
		return 0, err
	}
	pass := &catchUp{Runner: r, background: true, considered: map[Skip]bool{}}
	lowest, level := math.MaxInt, 0
	for _, coll := range collections {
		v := r.Fabric.View()
		_, err := fabric.LateWrites{Of: coll}.Scan(v, "", math.MaxInt, func(m *fabric.Marker) bool {
			if pass.takes(coll, m) {
				lowest, level = min(lowest, m.Level), max(level, coll.Versions.Level)
			}
			return false
		})
		if err = cmp.Or(err, v.Close()); err != nil {
			return 0, err
		}
	}
	if lowest >= level {
		return 0, nil
	}
	if (fabric.LateWrites{}).IsRecommitting(r.Fabric) {
		return 0, ErrNotYet
	}
	if pass.chain, err = r.storedChain(lowest, level); err != nil {
		return 0, err
	}
	for before := int64(-1); err == nil && before < pass.progress.Rows; { // a row with markers of several levels needs several passes
		before = pass.progress.Rows
		err = pass.all(ctx, collections, math.MaxInt64)
	}
	return pass.progress.Rows, err
}

// closeOwnGaps first waits for the batches that follow the gaps in the logs, because they may overwrite the writes of the gaps. Those
// that begin later see that a gap's log has grown, and wait for the markers.
func (r *Runner) closeOwnGaps(ctx context.Context, collections []*fabric.Collection) (err error) {
	gaps, needsBatches := make([][]gap, len(collections)), false
	for i, coll := range collections {
		if gaps[i], err = r.ownGaps(ctx, coll); err != nil {
			return err
		}
		needsBatches = needsBatches || slices.ContainsFunc(gaps[i], func(g gap) bool { return !g.sweep })
	}
	var absent []member.Member
	if needsBatches {
		if absent, err = r.DB.SynchronizeReachable(ctx); err != nil {
			return err
		}
	}
	_, members := r.Fabric.Membership()
	for i, coll := range collections {
		for _, g := range gaps[i] {
			isRelayed := coll.Versions.Level >= g.Below && len(absent)+1 < len(members.Counted())
			if !g.sweep && !isRelayed && slices.ContainsFunc(absent, func(m member.Member) bool { return m.Origin == g.author }) {
				return ErrNotYet
			}
			if err := r.closeGap(ctx, coll, g); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Runner) ownGaps(ctx context.Context, coll *fabric.Collection) ([]gap, error) {
	if err := reserved.Ensure(ctx, r.Fabric, fabric.LateWrites{Of: coll}.Collection()); err != nil {
		return nil, err
	}
	v := r.Fabric.View()
	gaps, err := openGaps(v, coll, r.Fabric.Scope.Region)
	return slices.DeleteFunc(gaps, func(g gap) bool { return !r.owns(g.Origin) }), cmp.Or(err, v.Close()) // the anchor owns a sweep, which has no origin
}

// HasLateRows reports whether rows of a data subject may still need migrations in a region, which would not find them after a move.
func HasLateRows(f *fabric.Fabric, subject string) (found bool, err error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	subjects := fabric.Erasure{Subjects: []string{region.RecordKey(subject)}}.SubjectSet(f.Scope.Region)
	for _, coll := range migrated(f) {
		gaps, err := openGaps(v, coll, f.Scope.Region)
		if len(gaps) > 0 || err != nil {
			return err == nil, err
		}
		keys, err := fabric.LateWrites{Of: coll}.Scan(v, "", 1, func(m *fabric.Marker) bool { return subjects.OfDocumentKey(m.Key) != "" })
		if len(keys) > 0 || err != nil {
			return err == nil, err
		}
	}
	return false, nil
}

// storedChain returns the migrations between two levels.
func (r *Runner) storedChain(from, to int) (links chain, _ error) {
	ledger, err := ReadLedger(r.parent)
	if err != nil {
		return nil, err
	}
	for level := from; level < to; level++ {
		m, err := StoredMigration(r.parent, level)
		if err != nil {
			return nil, err
		}
		l, whole, err := ledger.linkOf(r.parent, m)
		if err != nil {
			return nil, err
		}
		l.Below = level + 1 // the ledger may be from before the migration
		here, err := r.setLoops(&l)
		if err != nil {
			return nil, err
		}
		// The switch may reach a region's member before the batches and gaps that the migration has left there.
		hasRunHere := slices.ContainsFunc(whole.Regions, func(p applylock.RegionProgress) bool { return p.Name == r.Fabric.Scope.Region && p.Batches > 0 })
		if !whole.Done || hasRunHere && !here.Done && !r.isNewerThan(&l) {
			return nil, ErrNotYet
		}
		links = append(links, l)
	}
	return links, nil
}

// isNewerThan reports whether this region has replaced the one of its name in which a migration has run.
func (r *Runner) isNewerThan(l *link) bool {
	_, members := r.Fabric.Membership()
	return members.Created().Time > l.FinishedAt
}

// checkOwnTurn fails if a background pass began with other collections or gaps than a view has.
func (c *catchUp) checkOwnTurn(v *fabric.View, coll *fabric.Collection) error {
	now, exists := v.Collection(coll.Name)
	gaps, err := openGaps(v, coll, c.Fabric.Scope.Region)
	if err == nil && (!exists || now.Key() != coll.Key() || now.Versions.Level != c.chain[len(c.chain)-1].Below || now.Transition.Text() != coll.Transition.Text() ||
		slices.ContainsFunc(gaps, func(g gap) bool { return g.sweep || c.owns(g.Origin) })) {
		return errcode.Fail(errcode.Overloaded, "the application has changed").WithCause(ErrNotYet)
	}
	return err
}

// isRepeatable reports whether a transaction has failed for a reason that is neither in its rows nor in its migrations.
func isRepeatable(err error) bool {
	e := errcode.From(err)
	return isTransient(e) || e.Code == errcode.WriteConflict
}
