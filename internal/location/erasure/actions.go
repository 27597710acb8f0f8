package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// An action keeps what it has read in its variables, and can put it into a global request at any later time of its run. A purge covers
// only the requests from before its mark. So once nothing of a subject can be read any more, a member asks all locations of the parent
// for their running calls, and sets the mark when those have ended.
//
// It asks only if its copy of the parent has or had an action with hosts. The member that has served a read knows of the action, because
// it first catches up with the caller's parent (regionCall.admit in package node). Other members may not, so it purges their copies of the parent too.

// runningActionsCall asks a parent for the actionReport of its location. The request is the name of the region that is being purged.
// Within a location it asks a region for the calls on its machine.
var runningActionsCall = call.Call[string, actionReport]{
	Method: "running-actions.1", From: call.AnyLocation, To: call.Parent | call.Machine, Shows: region.NoData, Request: call.Text(),
}

type actionReport struct {
	Calls []compute.ActionCall `json:"calls"`
	// Seen covers the global requests of the calls that have ended.
	Seen clock.Vector `json:"seen,omitempty"`
}

// locatedCall is a call at a location. Two of its machines can use the same number, which only makes a wait longer.
type locatedCall struct {
	compute.ActionCall
	location string
}

// actionWaits has, by hash, the calls that the mark of a subject waits for, as a []locatedCall. After a restart it waits for those of that time.
type actionWaits struct{ calls sync.Map }

// first returns a call that is running now, and was when the subject was first asked for.
func (w *actionWaits) first(hash string, running []locatedCall, isRunning map[locatedCall]bool) (_ locatedCall, found bool) {
	earlier, _ := w.calls.LoadOrStore(hash, running)
	for _, call := range earlier.([]locatedCall) {
		if isRunning[call] {
			return call, true
		}
	}
	return locatedCall{}, false
}

// removeDerivedAndAwaitActions runs removeDerived, and restricts an erasure to the subjects that no action may still have. It adds the
// others to held. waitsFor is empty if the purge can go on.
func (p Purger) removeDerivedAndAwaitActions(ctx context.Context, e fabric.Erasure, held map[string]string) (_ fabric.Erasure, waitsFor string, err error) {
	if waitsFor, err = p.removeDerived(ctx, e); waitsFor != "" || err != nil {
		return e, waitsFor, err
	}
	unmarked, err := local.InView(p.fabric, e.Unmarked)
	erasedAt, erasedErr := subject.ErasedAtWithAliases(p.fabric, unmarked.Subjects)
	if err = cmp.Or(err, erasedErr); err != nil || len(erasedAt) == 0 {
		return e, "", err
	}
	parent := p.parent.region.Parent()
	if parent == nil {
		return e, "", errNoParent
	}
	if had, err := function.HadActionWithHosts(parent.Fabric()); err != nil || !had {
		return e, "", err
	}
	hashes := slices.Collect(maps.Keys(erasedAt))
	inActions, failure := p.heldByActions(ctx, parent.Fabric(), hashes)
	if failure != nil {
		inActions = map[string]string{}
		for _, hash := range hashes {
			inActions[hash] = "the fabric has or had an action with hosts, so each of its locations must report the calls that are running: " + failure.Error()
		}
	}
	maps.Copy(held, inActions)
	first := e.Subjects[0]
	if e.Subjects = slices.DeleteFunc(slices.Clone(e.Subjects), func(hash string) bool { return inActions[hash] != "" }); len(e.Subjects) == 0 {
		return e, inActions[first], nil
	}
	waitsFor, err = p.removeDerived(ctx, e) // the calls may have left timers and requests in the region
	return e, waitsFor, err
}

// heldByActions returns those of some subjects whose data a running action may still have, each with the text for its receipt.
func (p Purger) heldByActions(ctx context.Context, parent *fabric.Fabric, hashes []string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*ViewsTimeout)
	defer cancel()
	running, seen, err := p.askForActions(ctx, parent)
	if err != nil {
		return nil, err
	}
	held, isRunning := map[string]string{}, map[locatedCall]bool{}
	for _, call := range running {
		isRunning[call] = true
	}
	for _, hash := range hashes {
		if call, found := p.actions.first(hash, running, isRunning); found {
			held[hash] = fmt.Sprintf("function %s: a call of this action at %s may have read the data subject, and can still put that into a request: "+
				"the purge goes on when the call has ended", call.Function, call.location)
		}
	}
	if len(held) == len(hashes) {
		return held, nil
	}
	// The purge must find the requests of the calls in this copy of the parent, and the time of its mark must not precede their stamps.
	if parent.Await(ctx, seen) != nil {
		return nil, errors.New("their writes have not reached this location yet")
	}
	if early := seen.Newest().Millis() - p.Env.Clock.WallMs(); early > 0 && env.Sleep(ctx, p.Env.Clock, time.Duration(early+1)*time.Millisecond) != nil {
		return nil, fmt.Errorf("the clock of another location is %d ms ahead: correct it", early)
	}
	for _, hash := range hashes {
		if held[hash] == "" {
			p.actions.calls.Delete(hash)
		}
	}
	return held, nil
}

// askForActions combines the reports of all locations of the parent.
func (p Purger) askForActions(ctx context.Context, parent *fabric.Fabric) (running []locatedCall, seen clock.Vector, _ error) {
	if feature.Lacks(parent.FeatureLevel(), feature.Repairs) {
		return nil, nil, errors.New("one runs an older version, which cannot: finish the upgrade")
	}
	ref := p.parent.region.Named().Ref()
	locations := directory.NamesOfMembers(parent.Status().Members.Remaining())
	reports, errs := regionfeed.Each(locations, func(location string) (actionReport, error) {
		return runningActionsCall.SendAt(ctx, p.Regions, location, call.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric}, ref.Region)
	})
	for i, location := range locations {
		if errs[i] != nil {
			return nil, nil, fmt.Errorf("bring %s back, or evict it; the last attempt has failed: %w", location, errs[i])
		}
		for _, call := range reports[i].Calls {
			running = append(running, locatedCall{call, location})
		}
		seen = seen.Max(reports[i].Seen)
	}
	return running, seen, nil
}

// actionReporter answers runningActionsCall.
type actionReporter struct {
	*Service
	running *compute.RunningActions
}

// ReportActions lets the purges of all locations ask for the calls that run on this machine.
func (s *Service) ReportActions(running *compute.RunningActions) {
	runningActionsCall.Handle(s.Regions, actionReporter{s, running}.serve)
}

func (a actionReporter) serve(ctx context.Context, in call.Inbound, purged string) (actionReport, error) {
	if in.Region != "" {
		return actionReport{Calls: a.running.WithHosts(in.Tenant, in.Ref.Fabric)}, nil
	}
	if err := a.awaitViews(ctx, in.Ref, purged); err != nil {
		return actionReport{}, err
	}
	calls, err := a.inRegions(ctx, in.Ref)
	if err != nil {
		return actionReport{}, err
	}
	calls = append(calls, a.running.WithHosts(in.Tenant, in.Ref.Fabric)...)
	return actionReport{Calls: calls, Seen: in.Fabric.Seen()}, nil
}

// awaitViews keeps a call that begins after the report from finding a removed row of a region in a global materialized query.
func (a actionReporter) awaitViews(ctx context.Context, parent call.Ref, regionName string) error {
	h, err := a.Find(parent.Tenant, parent.Fabric)
	if err != nil || !matview.MayHaveCopied(h.Fabric(), regionName) {
		return err
	}
	views := h.Views()
	if views == nil {
		return errcode.Fail(errcode.ReadOnly, "the materialized queries of the fabric have not started yet")
	}
	ctx, cancel := context.WithTimeout(ctx, ViewsTimeout)
	defer cancel()
	if err := views.AwaitGlobal(ctx, regionName); err != nil {
		return errcode.Wrap(errcode.DeadlineExceeded, err)
	}
	return nil
}

// inRegions returns the calls on the machines that run the regions of a parent at this location. These can write to the parent too.
func (a actionReporter) inRegions(ctx context.Context, parent call.Ref) (calls []compute.ActionCall, _ error) {
	if !a.SeveralMachines {
		return nil, nil
	}
	regions, err := a.Regions.List(parent.Tenant, parent.Fabric)
	if err != nil {
		return nil, err
	}
	found := map[compute.ActionCall]bool{} // a machine reports all its calls for each of its regions
	for _, info := range regions {
		if !info.Member {
			continue
		}
		r, err := runningActionsCall.SendAt(ctx, a.Regions, a.Name, call.Ref{Tenant: parent.Tenant, Fabric: parent.Fabric, Region: info.Name}, "")
		if err != nil {
			return nil, err
		}
		for _, call := range r.Calls {
			found[call] = true
		}
	}
	return slices.Collect(maps.Keys(found)), nil
}
