package erasure

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// member wraps f, the local replica of a region, with a way to call the parent's other regions.
func (s *Service) member(tenant, parent string, f *fabric.Fabric) subject.Member {
	ref := call.Ref{Tenant: tenant, Fabric: parent, Region: f.Scope.Region}
	m := subject.Member{Fabric: f, Clock: s.Env.Clock, Rand: s.Env.Rand, Call: func(ctx context.Context, name, method string, body []byte) ([]byte, error) {
		return s.Regions.CallAt(ctx, "", call.Ref{Tenant: tenant, Fabric: parent, Region: name}, method, body)
	}}
	m.Pauses = &s.pauses
	m.Dropped = func() []string { return s.Regions.Catalog().Dropped(tenant, parent) }
	m.CheckDropped = func(ctx context.Context, e subject.DroppedErasure) (subject.Unconfirmed, error) {
		return s.Leaders.SurveyDrops(ctx, ref, e)
	}
	m.Regions = func() (names []string, err error) {
		regions, err := s.Regions.List(tenant, parent)
		for i := range regions {
			names = append(names, regions[i].Name)
		}
		return names, err
	}
	m.BusyConsumer = func(ctx context.Context, name string, withEvents bool) (string, error) {
		if late, err := migration.HasLateRows(f, name); late || err != nil {
			return "an earlier version of the application has written rows that wait for a migration", err
		}
		return s.busyConsumer(ctx, ref, f, name, withEvents)
	}
	m.BusyJob = func() (string, error) { return busyJob(f.Scope.Parent()) }
	m.AbsentOutsiders = func() ([]string, error) { return s.absentOutsiders(f.Scope.Parent(), f.Scope.Region) }
	m.Holdup = func(hash string) (string, error) {
		_, waitsFor, err := withoutHeldSubjects(f, []string{hash})
		if found, ok := s.holdups.Load(holdupKey{ref, hash}); ok && waitsFor == "" {
			waitsFor = found.(string)
		}
		return waitsFor, err
	}
	m.Joiners = func(shard string) ([]string, error) {
		if _, isShard := region.CutShard(shard); !isShard {
			return nil, nil
		}
		definitions, err := scope.DefiningFabric(f)
		if err != nil {
			return nil, err
		}
		joins, err := pipelinerunner.JoinsOf(definitions, shard)
		if err == nil {
			joins, err = withOlderJoins(definitions, joins, m.Regions)
		}
		if definitions.Schema().SpreadsSubjects(shard) {
			return append(joins.Readers(), region.ShardsWith(shard)...), err
		}
		return joins.Readers(), err
	}
	m.HoldupAt = func(ctx context.Context, locations []string) string { return s.Sets.SilentAt(ctx, ref, locations) }
	return m
}

// Run is the background work of a region: it advances moves and erasures, and removes the deleted rows from the files of this
// location. For any other fabric it returns at once.
func (p Purger) Run(ctx context.Context, e compute.Env) {
	parent, name := region.SplitFabric(p.parent.region.Named().Name)
	if name == "" {
		return
	}
	var removed []string // other sets are asked only when there is a purge to confirm
	addRemoved := func(ctx context.Context, hashes []string) error {
		names, err := p.parent.removedMachines(ctx, hashes)
		removed = slices.Compact(slices.Sorted(slices.Values(append(removed, names...))))
		return err
	}
	p.beforeFiles = addRemoved // a machine that is taken back during the purge may have missed it
	purge := func(ctx context.Context, erasure fabric.Erasure) (done []string, waitsFor string, err error) {
		removed = nil
		if done, waitsFor, err = p.purge(ctx, erasure); err == nil && len(done) > 0 {
			err = addRemoved(ctx, done)
		}
		return done, waitsFor, err
	}
	runner := subject.Runner{Member: p.member(e.Tenant, parent, e.Fabric), Purge: purge,
		RemovedMachines: func() ([]string, error) { return removed, nil }, Log: e.Log}
	runner.Cleared = func(hashes []string) ([]string, error) {
		problems := map[string]string{}
		defer p.noteHoldups(slices.Clone(hashes), problems)
		hashes, _, err := p.withoutBareKeys(ctx, hashes, problems)
		holdups, stateErr := pipelinerunner.Holdups(e.Fabric, hashes)
		return slices.DeleteFunc(hashes, func(hash string) bool { _, held := holdups[hash]; return held }), cmp.Or(err, stateErr)
	}
	runner.Run(ctx)
}
