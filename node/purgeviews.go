package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A global materialized query copies values of a region into the parent, at every location. So before a member confirms a purge, it
// has the parent purged at its own location and at all outsiders. purgeparent.go has the other ways in which data reaches the parent.

// purgeViewsMethod is the RPC to the parent at one location. It takes a viewPurge, and returns the marks that are done, both as JSON.
const purgeViewsMethod = "purge-global-views.1"

type viewPurge struct {
	Region string   `json:"region"`
	Marks  []string `json:"marks"`
	Now    bool     `json:"now"`
	Files  bool     `json:"files"`          // also rewrite the files
	Live   bool     `json:"live,omitempty"` // the request is for the state of live queries instead

	// After has the drops and removals that the parent must have applied first.
	After clock.Vector `json:"after,omitempty"`
	// Pipelines says that the state of dropped pipelines must be deleted first.
	Pipelines bool `json:"pipelines,omitempty"`
	// ReadMs says that the messages which may have what was read from the region up to that time must be gone first.
	ReadMs int64 `json:"read,omitempty"`
	// Logged says that the data has been in the parent's log, from which its salvage files are written.
	Logged bool `json:"logged,omitempty"`
	// Reads has that time for each mark of an erasure. The global requests up to it are deleted first.
	Reads map[string]int64 `json:"reads,omitempty"`
	// Record asks only to record the functions that have queued global requests.
	Record bool `json:"record,omitempty"`
}

// parentPurger purges what the parent has derived from a region. The zero value does nothing.
type parentPurger struct{ region *hosted }

// liveRanges returns where live queries over a shard keep their state.
func (p parentPurger) liveRanges() []pebble.Range {
	if p.region == nil {
		return nil
	}
	parent := p.region.parent.resolve()
	if _, isShard := region.CutShard(p.region.reg.Ref().Region); !isShard || parent == nil {
		return nil
	}
	return []pebble.Range{erasure.PrefixRange(append(layout.Prefix(parent.reg.Number), layout.Cells))}
}

// purgeLive drops the state that live queries have of the region, at this location and at the outsiders that have registered. These
// also rewrite their files.
func (p parentPurger) purgeLive(ctx context.Context) error {
	if p.region == nil {
		return nil
	}
	n, ref, parent := p.region.node, p.region.reg.Ref(), p.region.parent.resolve()
	here := n.cfg.Location.Name
	if _, err := n.regions.CallAt(ctx, here, ref, api.StopCircuitsMethod, nil); err != nil || parent == nil {
		return err
	}
	readers, err := p.registered(func(*hosted) ([]string, error) { return local.InView(p.region.fabric, api.LiveReaders) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
	defer cancel()
	hasSets := len(n.regions.setCatalog().sets) > 0 // liveRanges reaches only this set's copy, and not the redo log
	for _, location := range readers {
		body, _ := json.Marshal(viewPurge{Region: ref.Region, Live: true, Files: location != here || hasSets}) // it always encodes
		if _, err := n.regions.CallAt(ctx, location, regional.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric}, purgeViewsMethod, body); err != nil {
			return fmt.Errorf("at %s: %w", location, err)
		}
	}
	return nil
}

// registered returns the listed locations for which this member answers: its own, and the outsiders that still hold the parent.
func (p parentPurger) registered(list func(parent *hosted) ([]string, error)) ([]string, error) {
	parent := p.region.parent.resolve()
	if parent == nil {
		return nil, errNoParent
	}
	members, holders := directory.NamesOfMembers(p.region.fabric.Status().Members.Remaining()), directory.NamesOfMembers(parent.fabric.Status().Members.Remaining())
	names, err := list(parent)
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.Contains(holders, name) || name != p.region.node.cfg.Location.Name && slices.Contains(members, name)
	}), err
}

// locations returns those for whose copy of the parent this member answers. With actions these are all, because another member may
// have confirmed before it knew of one (purgeactions.go).
func (p parentPurger) locations(parent *hosted) ([]string, error) {
	hadActions, err := function.HadActionWithHosts(parent.fabric)
	here, members := p.region.node.cfg.Location.Name, p.region.fabric.Status().Members
	names := []string{here}
	for _, m := range parent.fabric.Status().Members.Remaining() {
		if _, isMember := members.ByName(m.Name); m.Name != here && (!isMember || hadActions) {
			names = append(names, m.Name)
		}
	}
	return names, err
}

// purge returns the subjects that the parent no longer has in its history and, with files, in no file either. It adds to held what
// the others wait for.
func (p parentPurger) purge(ctx context.Context, e fabric.Erasure, files bool, held map[string]string) (done []string, err error) {
	if p.region == nil || len(e.Subjects) == 0 {
		return e.Subjects, nil
	}
	copies, parent, err := copiesInParent(p.region)
	switch {
	case err != nil:
		return nil, err
	case copies.origin() != "":
		return p.purgeCopies(ctx, parent, copies, e, files, held)
	case len(copies.requests.All) == 0:
		return e.Subjects, nil
	}
	erasedAt, err := subject.ErasedAtWithAliases(p.region.fabric, e.Subjects)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(slices.Clone(e.Subjects), func(hash string) bool { _, erased := erasedAt[hash]; return erased })
	e.Subjects = slices.Collect(maps.Keys(erasedAt))
	done, err = p.purgeCopies(ctx, parent, copies, e, files, held)
	return append(done, others...), err
}

// purgeCopies is purge for subjects whose data may have reached the parent.
func (p parentPurger) purgeCopies(ctx context.Context, parent *hosted, copies parentCopies, e fabric.Erasure, files bool, held map[string]string) (done []string, err error) {
	if len(copies.requests.Unrecorded) > 0 { // before the receipt suggests dropping their stream; this copy of the parent may be read-only
		n, ref := p.region.node, p.region.reg.Ref()
		body, _ := json.Marshal(viewPurge{Region: ref.Region, Record: true}) // it always encodes
		if _, err := n.regions.CallAt(ctx, n.cfg.Location.Name, regional.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric}, purgeViewsMethod, body); err != nil {
			return nil, err
		}
	}
	stored, err := p.held(copies, parent, e.Subjects)
	if err != nil {
		return nil, err
	}
	maps.Copy(held, stored)
	e.Subjects = slices.DeleteFunc(slices.Clone(e.Subjects), func(s string) bool { return stored[s] != "" })
	if len(e.Subjects) == 0 {
		return nil, nil
	}
	if done, err = p.purgeEverywhere(ctx, parent, copies, e, files); err == nil && files && len(done) > 0 {
		err = p.notePurgedSources(ctx, copies)
	}
	reason := "the log of the global collections has data from " + cmp.Or(copies.origin(), "the requests of functions") +
		": all locations must be up, and purge it"
	if !e.Now {
		reason += " when the history has passed, or at once with `now`"
	}
	if err != nil {
		reason += "; the last attempt has failed: " + err.Error()
	}
	slices.Sort(done)
	for _, s := range e.Subjects {
		if _, found := slices.BinarySearch(done, s); !found {
			held[s] = reason
		}
	}
	return done, err
}

func (p parentPurger) purgeEverywhere(ctx context.Context, parent *hosted, copies parentCopies, e fabric.Erasure, files bool) (done []string, err error) {
	marks, err := local.InView(p.region.fabric, e.Revisions)
	if err != nil {
		return nil, err
	}
	n, ref := p.region.node, p.region.reg.Ref()
	for subject, revision := range marks { // each member has its own, because it deletes points at its own time
		marks[subject] = ref.Region + "/" + n.cfg.Location.Name + "/" + revision
		if drops := len(copies.sources.Dropped); drops > 0 { // a mark from before a drop would not cover the source's last rows
			marks[subject] += "/" + strconv.Itoa(drops)
		}
	}
	request := viewPurge{Region: ref.Region, Marks: slices.Compact(slices.Sorted(maps.Values(marks))), Now: e.Now, Files: files,
		After: parent.fabric.Seen(), Pipelines: copies.joins.InParent(), Logged: copies.wereLogged(), Reads: map[string]int64{}}
	reads, err := p.lastReads(e.Subjects)
	locations, locationsErr := p.locations(parent)
	if err = cmp.Or(err, locationsErr); err != nil {
		return nil, err
	}
	for hash, ms := range reads {
		request.ReadMs, request.Reads[marks[hash]] = max(request.ReadMs, ms), max(request.Reads[marks[hash]], ms)
	}
	body, _ := json.Marshal(request) // it always encodes
	timeout := time.Minute
	if files {
		timeout = time.Hour // a compaction of the whole parent
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, location := range locations {
		var finished []string // sorted, as in the request
		reply, err := n.regions.CallAt(ctx, location, regional.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric}, purgeViewsMethod, body)
		if err == nil {
			err = json.Unmarshal(reply, &finished)
		}
		if err != nil {
			return nil, fmt.Errorf("at %s: %w", location, err)
		}
		maps.DeleteFunc(marks, func(_, mark string) bool { _, found := slices.BinarySearch(finished, mark); return !found })
	}
	return slices.Collect(maps.Keys(marks)), nil
}

func (d *regionDirectory) serveViewPurge(ctx context.Context, in regional.Inbound) ([]byte, error) {
	var r viewPurge
	if json.Unmarshal(in.Body, &r) != nil {
		return nil, api.Fail(api.BadParameter, "the request to purge materialized queries is malformed")
	}
	h, err := d.node.find(in.Tenant, in.Ref.Fabric)
	if err != nil {
		return nil, err
	}
	if r.Record {
		return nil, purgeRequests(ctx, h.fabric, nil)
	}
	if r.Live {
		if _, err = d.CallAt(ctx, d.node.cfg.Location.Name, in.Ref, api.StopCircuitsMethod, nil); err == nil && r.Files {
			err = purgeScope(ctx, h, scopePurge{Spaces: []byte{layout.Cells}})
		}
		return nil, err
	}
	views := h.views.Load()
	if views == nil {
		return nil, api.Fail(api.ReadOnly, "the materialized queries of the fabric have not started yet")
	}
	waiting, cancel := context.WithTimeout(ctx, erasure.ViewsTimeout)
	defer cancel()
	if err := cmp.Or(h.fabric.Await(waiting, r.After), views.AwaitGlobal(waiting, r.Region)); err != nil {
		return nil, api.Wrap(api.DeadlineExceeded, err)
	}
	if r.Pipelines {
		if err := pipelinerunner.CheckDroppedState(h.fabric); err != nil {
			return nil, api.Fail(api.Overloaded, "%v", err)
		}
	}
	if err := checkExpired(h.fabric, r.Region, r.ReadMs); err != nil {
		return nil, err
	}
	if err := purgeRequests(ctx, h.fabric, r.Reads); err != nil {
		return nil, err
	}
	pass := fabric.PurgeViews(r.Marks, r.Now)
	if err = pass.Run(ctx, h.fabric); err == nil && r.Files && len(pass.Done) > 0 {
		untold := endParentResults(ctx, h, pass.Done)                              // the error of purgeScope says more about a set that is down
		if err = purgeScope(ctx, h, scopePurge{NoSalvage: r.Logged}); err != nil { // without a code, another location would not get the text
			err = api.Fail(api.Overloaded, "%v", err)
		}
		err = cmp.Or(err, untold, endFeeds(ctx, pass))
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(pass.Done)
}
