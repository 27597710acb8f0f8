package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// A migration that treats each row by itself runs while locations are away. They know of no transition, so their writes get no markers.
// The migration therefore opens a gap for each: a document that says up to where it has seen that location's log. When the location is
// back, it makes the markers from the rest of its log, and removes the gap. In between its rows look like any others, so a migration
// stops as soon as a log has grown beyond an open gap.

// gap is the writes of one location to one collection that migrations have not seen.
type gap struct {
	Origin clock.Origin `json:"origin"`
	From   clock.Time   `json:"from"` // the writes are in the entries after it
	// The writes have a level from Lowest on, and below Below.
	Lowest int    `json:"lowest"`
	Below  int    `json:"below"`
	After  string `json:"after,omitempty"` // the markers are made up to this row prefix

	id     string
	author clock.Origin // the location that has last written it
	sweep  bool         // it stands for a schema.Deferral: all rows of the scope have the level Lowest
}

func gapPrefix(coll *fabric.Collection) string {
	return fabric.GapPrefix + fabric.LateWrites{Of: coll}.Prefix()
}

// sweepState is the document of fabric.LateWrites.SweptKey, and under another key the progress before it.
type sweepState struct {
	Key string `json:"key,omitempty"` // of the last row that has its marker
}

// openGaps returns those of a collection, by level.
func openGaps(v *fabric.View, coll *fabric.Collection, regionName string) (gaps []gap, err error) {
	_, exists := v.Collection(fabric.LateWritesCollection)
	for _, d := range coll.Versions.Deferred {
		g, swept := gap{Lowest: d.Level, Below: d.Level + 1, id: fabric.LateWrites{Of: coll}.SweptKey(d.Level), sweep: true}, false
		if d.Region == regionName && exists {
			if _, swept, err = v.Get(fabric.LateWritesCollection, g.id); err != nil {
				return nil, err
			}
		}
		if d.Region == regionName && !swept {
			gaps = append(gaps, g)
		}
	}
	if !exists || !coll.Versions.Migrated {
		return gaps, nil
	}
	scanErr := v.EachBetween(fabric.LateWritesCollection, gapPrefix(coll), gapPrefix(coll)+"~", func(d fabric.Document) bool {
		g := gap{id: strings.Clone(d.Key), author: d.Stamp.Origin}
		err = loadRecord(d.Text, &g)
		gaps = append(gaps, g)
		return err == nil
	})
	slices.SortStableFunc(gaps, func(a, b gap) int { return a.Below - b.Below })
	return gaps, cmp.Or(scanErr, err)
}

func loadRecord(text []byte, target any) error {
	stored, _ := value.Lazy(text).Get("json")
	return json.Unmarshal([]byte(stored.Str()), target)
}

// putRecord stores content as one string, because the fields of a document would merge separately.
func putRecord(tx *fabric.Tx, id string, content any) error {
	text, _ := json.Marshal(content) // it has only strings and numbers
	_, err := tx.Write(fabric.NewWrite(fabric.Upsert, fabric.LateWritesCollection, id, value.Object(value.Member{Name: "json", Value: value.String(string(text))})))
	return err
}

// logEnd returns how much of a member's log a view has.
func logEnd(v *fabric.View, members member.Table, origin clock.Origin) clock.Time {
	m, _ := members.ByOrigin(origin)
	if end := v.Vector().At(origin); m.State != member.Closed {
		return end
	}
	return m.End
}

// errUnmarked is the cause of the errors of checkMarked.
var errUnmarked = errors.New("late rows have no markers yet")

// checkMarked fails if a view may have late rows without markers.
func (r *Runner) checkMarked(v *fabric.View) error {
	_, members := r.Fabric.Membership()
	for _, coll := range recorded(r.Fabric) {
		gaps, err := openGaps(v, coll, r.Fabric.Scope.Region)
		if err != nil {
			return err
		}
		for _, g := range gaps {
			if g.sweep || logEnd(v, members, g.Origin) > g.From {
				m, _ := members.ByOrigin(cmp.Or(g.Origin, members.Anchor()))
				return errcode.Fail(errcode.HomeUnreachable, "%s was away during a migration, and has not finished listing the rows that it wrote", m.Name).
					WithHelp("Apply again in a moment. Evict a location that is gone for good.").WithCause(errUnmarked)
			}
		}
	}
	return nil
}

// transactMarked is transact for migrations. It gives a location that has just returned some time for its markers.
func (r *Runner) transactMarked(ctx context.Context, do func(Tx) error) error {
	const interval, patience = 100 * time.Millisecond, 10 * time.Second
	for waited := time.Duration(0); ; waited += interval {
		var unmarked error
		err := r.transact(ctx, func(tx Tx) error {
			if unmarked = r.checkMarked(tx.Storage().View()); unmarked != nil {
				return unmarked
			}
			return do(tx)
		})
		if !errors.Is(unmarked, errUnmarked) || waited >= patience || env.Sleep(ctx, r.Clock, interval) != nil {
			return err
		}
	}
}

// synchronize exchanges all writes with the other members, or with the reachable ones if the runner is partial. It opens gaps for the others.
func (r *Runner) synchronize(ctx context.Context) (err error) {
	if !r.Partial {
		return r.DB.Synchronize(ctx)
	}
	if r.absent, err = r.DB.SynchronizeReachable(ctx); err != nil || len(r.absent) == 0 {
		return err
	}
	return r.transactMarked(ctx, func(tx Tx) error {
		for _, coll := range recorded(r.Fabric) {
			if coll.Local || coll.DefinitionOnly() || !coll.Versions.Migrated {
				continue
			}
			if err := r.openGapsIn(tx.Storage(), coll); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *Runner) openGapsIn(tx *fabric.Tx, coll *fabric.Collection) error {
	gaps, err := openGaps(tx.View(), coll, r.Fabric.Scope.Region)
	for _, m := range r.absent {
		g := gap{Origin: m.Origin, From: tx.View().Vector().At(m.Origin), Below: r.level + 1}
		for _, open := range gaps {
			if open.Origin == g.Origin {
				g.Lowest = open.Below
			}
		}
		if err == nil && g.Lowest < g.Below {
			err = putRecord(tx, fmt.Sprintf("%s%x:%x", gapPrefix(coll), uint32(g.Origin), g.Below), g)
		}
	}
	return err
}

func (r *Runner) isAbsent(location string) bool {
	return slices.ContainsFunc(r.absent, func(m member.Member) bool { return m.Name == location })
}

// reachableMember returns the member at which a task in a region runs without the others, or "" if it has no reachable one.
// complete says that none is away.
func (r *Runner) reachableMember(regionName string) (location string, members int, complete bool, err error) {
	all, err := r.DB.MembersOf(regionName)
	present := slices.DeleteFunc(slices.Clone(all), r.isAbsent)
	if len(present) > 0 {
		location = slices.Min(present)
	}
	return location, len(all), len(present) == len(all), err
}

// owns reports whether this location works off the gaps and markers of an origin. The anchor inherits those of members that have left.
func (r *Runner) owns(origin clock.Origin) bool {
	self, members := r.Fabric.Membership()
	m, known := members.ByOrigin(origin)
	return origin == self || (!known || m.State == member.Closed) && members.Anchor() == self
}
