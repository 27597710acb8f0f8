package node

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/region"
)

// subjectService connects this location to package subject, which moves or erases the rows of a person (a GDPR data subject).
//
// For data residency, such rows are stored in a region, such as eu: a separate fabric that only the permitted locations replicate. The
// application's main fabric is the parent of its regions. A move involves two regions, which may have no location in common, so they
// communicate by RPC.
type subjectService struct {
	directory *regionDirectory // routes an RPC to a location that stores the region
	env       env.Env
}

// member wraps f, the local replica of a region, with a way to call the parent's other regions.
func (s subjectService) member(tenant, parent string, f *fabric.Fabric) subject.Member {
	m := subject.Member{Fabric: f, Clock: s.env.Clock, Rand: s.env.Rand, Call: func(ctx context.Context, name, method string, body []byte) ([]byte, error) {
		return s.directory.Call(ctx, regional.Ref{Tenant: tenant, Fabric: parent, Region: name}, method, body)
	}}
	m.Dropped = func() []string {
		return s.directory.catalog().dropped[registry.FabricName{Tenant: tenant, Name: parent}]
	}
	m.CheckDropped = func(ctx context.Context, e subject.DroppedErasure) (former subject.Unconfirmed, _ error) {
		ref := regional.Ref{Tenant: tenant, Fabric: parent, Region: f.Scope.Region}
		body, _ := json.Marshal(regionChange{Erasure: e}) // it always encodes
		reply, err := s.directory.CallAt(ctx, s.directory.node.cfg.Location.Name, ref, methodSurveyDrops, body)
		if err == nil {
			err = json.Unmarshal(reply, &former)
		}
		return former, err
	}
	m.Regions = func() (names []string, err error) {
		regions, err := s.directory.List(tenant, parent)
		for i := range regions {
			names = append(names, regions[i].Name)
		}
		return names, err
	}
	m.BusyConsumer = func(ctx context.Context, name string, withEvents bool) (string, error) {
		return busyConsumer(ctx, f, name, withEvents)
	}
	m.BusyJob = func() (string, error) { return busyJob(f.Scope.Parent()) }
	m.AbsentOutsiders = func() ([]string, error) { return absentOutsiders(f.Scope.Parent(), f.Scope.Region) }
	m.Holdup = func(hash string) (string, error) {
		_, waitsFor, err := withoutHeldSubjects(f, []string{hash})
		if found, ok := s.directory.holdups.Load(holdupKey{regional.Ref{Tenant: tenant, Fabric: parent, Region: f.Scope.Region}, hash}); ok && waitsFor == "" {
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
	m.HoldupAt = func(ctx context.Context, locations []string) string {
		return setPurger{s.directory.node}.silentSetAt(ctx, regional.Ref{Tenant: tenant, Fabric: parent, Region: f.Scope.Region}, locations)
	}
	return m
}

// register installs the handlers for the calls that other regions make during a move or an erasure.
func (s subjectService) register() {
	s.directory.Handle(parentVectorMethod, serveParentVector)
	s.directory.Handle(silentSetMethod, setPurger{s.directory.node}.serveSilentSet)
	s.directory.Handle(removedMachinesMethod, setPurger{s.directory.node}.serveRemovedMachines)
	s.directory.Handle(api.MethodCheckErasure, s.serveErasureCheck)
	s.directory.Handle(membersLevelMethod, s.serveMembersLevel)
	s.directory.Handle(endResultsMethod, s.directory.serveEndResults)
	s.directory.Handle(bareKeysMethod, serveBareKeys)
	s.directory.Handle(originsMethod, s.directory.serveOrigins)
	for method, handle := range subject.Handlers() {
		s.directory.Handle(method, func(ctx context.Context, in regional.Inbound) ([]byte, error) {
			return handle(ctx, new(s.member(in.Tenant, in.Ref.Fabric, in.Fabric)), in.Body)
		})
	}
}

// runner returns the background work of a region: it advances moves and erasures, and has purger remove the deleted rows from the files
// of this location. For any other fabric the work ends at once.
func (s subjectService) runner(fabricName string, purger regionPurger) func(context.Context, compute.Env) {
	return func(ctx context.Context, e compute.Env) {
		if parent, name := region.SplitFabric(fabricName); name != "" {
			var removed []string // other sets are asked only when there is a purge to confirm
			addRemoved := func(ctx context.Context, hashes []string) error {
				names, err := purger.parent.removedMachines(ctx, hashes)
				removed = slices.Compact(slices.Sorted(slices.Values(append(removed, names...))))
				return err
			}
			purger := purger
			purger.beforeFiles = addRemoved // a machine that is taken back during the purge may have missed it
			purge := func(ctx context.Context, erasure fabric.Erasure) (done []string, waitsFor string, err error) {
				removed = nil
				if done, waitsFor, err = purger.purge(ctx, erasure); err == nil && len(done) > 0 {
					err = addRemoved(ctx, done)
				}
				return done, waitsFor, err
			}
			runner := subject.Runner{Member: s.member(e.Tenant, parent, e.Fabric), Purge: purge,
				RemovedMachines: func() ([]string, error) { return removed, nil }, Log: e.Log}
			runner.Cleared = func(hashes []string) ([]string, error) {
				problems := map[string]string{}
				defer purger.noteHoldups(slices.Clone(hashes), problems)
				hashes, _, err := purger.withoutBareKeys(ctx, hashes, problems)
				holdups, stateErr := pipelinerunner.Holdups(e.Fabric, hashes)
				return slices.DeleteFunc(hashes, func(hash string) bool { _, held := holdups[hash]; return held }), cmp.Or(err, stateErr)
			}
			runner.Run(ctx)
		}
	}
}
