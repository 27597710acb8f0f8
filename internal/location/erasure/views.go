package erasure

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A global materialized query copies values of a region into the parent, at every location. So before a member confirms a purge, it
// has the parent purged at its own location and at all outsiders. parent.go has the other ways in which data reaches the parent.

// purgeViewsCall goes to the parent at one location, and returns the marks that are done. The reply to Live and Record has no bytes.
var purgeViewsCall = call.Call[viewPurge, purgedMarks]{
	Method: "purge-global-views.1", From: call.AnyLocation, To: call.Parent, Shows: region.NoData,
	Reply: call.Codec[purgedMarks]{
		Encode: func(m purgedMarks) ([]byte, error) {
			if m.none {
				return nil, nil
			}
			return json.Marshal(m.done)
		},
		Decode: func(body []byte) (m purgedMarks, err error) {
			if m.none = len(body) == 0; !m.none {
				err = json.Unmarshal(body, &m.done)
			}
			return m, err
		},
	},
}

type purgedMarks struct {
	done []string // sorted, as in the request
	none bool     // the request was not about marks
}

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

// parentPurger purges what the parent has derived from a region.
type parentPurger struct {
	*Service
	region local.Copy
}

// liveRanges returns where live queries over a shard keep their state.
func (p parentPurger) liveRanges() []pebble.Range {
	parent := p.region.Parent()
	if _, isShard := region.CutShard(p.region.Named().Ref().Region); !isShard || parent == nil {
		return nil
	}
	return []pebble.Range{PrefixRange(append(layout.Prefix(parent.Named().Number), layout.Cells))}
}

// purgeLive drops the state that live queries have of the region, at this location and at the outsiders that have registered. These
// also rewrite their files.
func (p parentPurger) purgeLive(ctx context.Context) error {
	ref, parent := p.region.Named().Ref(), p.region.Parent()
	here := p.Name
	if err := p.Readers.StopCircuits(ctx, ref); err != nil || parent == nil {
		return err
	}
	readers, err := p.registered(func(local.Copy) ([]string, error) { return local.InView(p.region.Fabric(), p.Readers.LiveReaders) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a compaction
	defer cancel()
	hasSets := p.Sets.AreListed() // liveRanges reaches only this set's copy, and not the redo log
	for _, location := range readers {
		request := viewPurge{Region: ref.Region, Live: true, Files: location != here || hasSets}
		if _, err := purgeViewsCall.SendAt(ctx, p.Regions, location, parentOf(ref), request); err != nil {
			return fmt.Errorf("at %s: %w", location, err)
		}
	}
	return nil
}

// registered returns the listed locations for which this member answers: its own, and the outsiders that still hold the parent.
func (p parentPurger) registered(list func(parent local.Copy) ([]string, error)) ([]string, error) {
	parent := p.region.Parent()
	if parent == nil {
		return nil, errNoParent
	}
	members, holders := directory.NamesOfMembers(p.region.Fabric().Status().Members.Remaining()), directory.NamesOfMembers(parent.Fabric().Status().Members.Remaining())
	names, err := list(parent)
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.Contains(holders, name) || name != p.Name && slices.Contains(members, name)
	}), err
}

// locations returns those for whose copy of the parent this member answers. With actions these are all, because another member may
// have confirmed before it knew of one (actions.go).
func (p parentPurger) locations(parent local.Copy) ([]string, error) {
	hadActions, err := function.HadActionWithHosts(parent.Fabric())
	here, members := p.Name, p.region.Fabric().Status().Members
	names := []string{here}
	for _, m := range parent.Fabric().Status().Members.Remaining() {
		if _, isMember := members.ByName(m.Name); m.Name != here && (!isMember || hadActions) {
			names = append(names, m.Name)
		}
	}
	return names, err
}

// purge returns the subjects that the parent no longer has in its history and, with files, in no file either. It adds to held what
// the others wait for.
func (p parentPurger) purge(ctx context.Context, e fabric.Erasure, files bool, held map[string]string) (done []string, err error) {
	if len(e.Subjects) == 0 {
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
	erasedAt, err := subject.ErasedAtWithAliases(p.region.Fabric(), e.Subjects)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(slices.Clone(e.Subjects), func(hash string) bool { _, erased := erasedAt[hash]; return erased })
	e.Subjects = slices.Collect(maps.Keys(erasedAt))
	done, err = p.purgeCopies(ctx, parent, copies, e, files, held)
	return append(done, others...), err
}

// purgeCopies is purge for subjects whose data may have reached the parent.
func (p parentPurger) purgeCopies(ctx context.Context, parent local.Copy, copies parentCopies, e fabric.Erasure, files bool, held map[string]string) (done []string, err error) {
	if len(copies.requests.Unrecorded) > 0 { // before the receipt suggests dropping their stream; this copy of the parent may be read-only
		ref := p.region.Named().Ref()
		request := viewPurge{Region: ref.Region, Record: true}
		if _, err := purgeViewsCall.SendAt(ctx, p.Regions, p.Name, parentOf(ref), request); err != nil {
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

func (p parentPurger) purgeEverywhere(ctx context.Context, parent local.Copy, copies parentCopies, e fabric.Erasure, files bool) (done []string, err error) {
	marks, err := local.InView(p.region.Fabric(), e.Revisions)
	if err != nil {
		return nil, err
	}
	ref := p.region.Named().Ref()
	for subject, revision := range marks { // each member has its own, because it deletes points at its own time
		marks[subject] = ref.Region + "/" + p.Name + "/" + revision
		if drops := len(copies.sources.Dropped); drops > 0 { // a mark from before a drop would not cover the source's last rows
			marks[subject] += "/" + strconv.Itoa(drops)
		}
	}
	request := viewPurge{Region: ref.Region, Marks: slices.Compact(slices.Sorted(maps.Values(marks))), Now: e.Now, Files: files,
		After: parent.Fabric().Seen(), Pipelines: copies.joins.InParent(), Logged: copies.wereLogged(), Reads: map[string]int64{}}
	reads, err := p.lastReads(e.Subjects)
	locations, locationsErr := p.locations(parent)
	if err = cmp.Or(err, locationsErr); err != nil {
		return nil, err
	}
	for hash, ms := range reads {
		request.ReadMs, request.Reads[marks[hash]] = max(request.ReadMs, ms), max(request.Reads[marks[hash]], ms)
	}
	timeout := time.Minute
	if files {
		timeout = time.Hour // a compaction of the whole parent
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, location := range locations {
		finished, err := purgeViewsCall.SendAt(ctx, p.Regions, location, parentOf(ref), request)
		if err != nil {
			return nil, fmt.Errorf("at %s: %w", location, err)
		}
		maps.DeleteFunc(marks, func(_, mark string) bool { _, found := slices.BinarySearch(finished.done, mark); return !found })
	}
	return slices.Collect(maps.Keys(marks)), nil
}

func (s *Service) serveViewPurge(ctx context.Context, in call.Inbound, r viewPurge) (purgedMarks, error) {
	h, err := s.Find(in.Tenant, in.Ref.Fabric)
	switch {
	case err != nil:
	case r.Record:
		err = purgeRequests(ctx, h.Fabric(), nil)
	case r.Live:
		if err = s.Readers.StopCircuits(ctx, in.Ref); err == nil && r.Files {
			err = s.Sets.Purge(ctx, h, CopyPurge{Spaces: []byte{layout.Cells}})
		}
	default:
		done, err := s.purgeMarks(ctx, h, r)
		return purgedMarks{done: done}, err
	}
	return purgedMarks{none: true}, err
}

// purgeMarks returns the marks that a parent is done with.
func (s *Service) purgeMarks(ctx context.Context, h local.Copy, r viewPurge) (done []string, err error) {
	views := h.Views()
	if views == nil {
		return nil, errcode.Fail(errcode.ReadOnly, "the materialized queries of the fabric have not started yet")
	}
	waiting, cancel := context.WithTimeout(ctx, ViewsTimeout)
	defer cancel()
	if err := cmp.Or(h.Fabric().Await(waiting, r.After), views.AwaitGlobal(waiting, r.Region)); err != nil {
		return nil, errcode.Wrap(errcode.DeadlineExceeded, err)
	}
	if r.Pipelines {
		if err := pipelinerunner.CheckDroppedState(h.Fabric()); err != nil {
			return nil, errcode.Fail(errcode.Overloaded, "%v", err)
		}
	}
	if r.Pipelines && r.ReadMs != 0 {
		if err := pipelinerunner.NoteMissedErasure(ctx, h.Fabric()); err != nil {
			return nil, err
		}
		if err := h.Fabric().DeleteMissedConflicts(ctx); err != nil { // checkExpired does not see hidden conflicts
			return nil, err
		}
	}
	if err := checkExpired(h.Fabric(), r.Region, r.ReadMs); err != nil {
		return nil, err
	}
	if err := purgeRequests(ctx, h.Fabric(), r.Reads); err != nil {
		return nil, err
	}
	pass := fabric.PurgeViews(r.Marks, r.Now)
	if err = pass.Run(ctx, h.Fabric()); err == nil && r.Files && len(pass.Done) > 0 {
		untold := s.endParentResults(ctx, h, pass.Done)                             // the error of Sets.Purge says more about a set that is down
		if err = s.Sets.Purge(ctx, h, CopyPurge{NoSalvage: r.Logged}); err != nil { // without a code, another location would not get the text
			err = errcode.Fail(errcode.Overloaded, "%v", err)
		}
		err = cmp.Or(err, untold, endFeeds(ctx, pass))
	}
	if err != nil {
		return nil, err
	}
	return pass.Done, nil
}
