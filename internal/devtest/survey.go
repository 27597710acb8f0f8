package devtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// maxOverdueTimers bounds the search for a function's next timer, behind those that a cut blocks.
const maxOverdueTimers = 1000

// survey is the unfinished work of a planet at one moment.
type survey struct {
	now     int64
	isSplit bool   // a cut parts the members of the copy that is being looked at
	lagging string // work that nothing can block, such as the replication between linked copies, or ""
	// waiting describes the work that a cut or a failure can block. A description changes when its work makes progress.
	waiting []string
	nextDue int64 // of the timers and schedules that are not due yet
}

// version returns a text that changes with each commit and merge.
func (p *planet) version() string {
	var copies []string
	for id, byLocation := range p.dev.Copies() {
		for location, f := range byLocation {
			copies = append(copies, fmt.Sprintln(id, location, f.Seen()))
		}
	}
	slices.Sort(copies)
	return strings.Join(copies, "")
}

func (p *planet) survey(ctx context.Context) *survey {
	s, all := &survey{now: p.clock.WallMs(), nextDue: math.MaxInt64}, p.dev.Copies()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		for _, location := range slices.Sorted(maps.Keys(all[id])) {
			f, where := all[id][location], id+" at "+location
			s.addReplication(f, where, func(other string) *fabric.Fabric {
				if p.reaches(location, other, all[id]) {
					return all[id][other]
				}
				return nil
			})
			stored, err := p.storedWorkOf(f, where)
			s.waiting = append(s.waiting, stored.backlogs...)
			if err := errors.Join(f.WritesRefused(), err, s.addDueCalls(ctx, f, stored.functions, where)); err != nil {
				s.wait("%s: %v", where, err)
			}
		}
	}
	return s
}

func (s *survey) wait(format string, args ...any) {
	s.waiting = append(s.waiting, fmt.Sprintf(format, args...))
}

// reaches reports whether two locations are linked, directly or through others that have a copy.
func (p *planet) reaches(from, to string, copies map[string]*fabric.Fabric) bool {
	reached := []string{from}
	for i := 0; i < len(reached); i++ {
		for other := range copies {
			if !slices.Contains(reached, other) && !p.dev.IsCut(reached[i], other) {
				reached = append(reached, other)
			}
		}
	}
	return slices.Contains(reached, to)
}

// addReplication compares a copy with those of the other members. copyAt returns nil for a member out of reach.
func (s *survey) addReplication(f *fabric.Fabric, where string, copyAt func(location string) *fabric.Fabric) {
	_, members := f.Membership()
	seen, reachesAll := f.Seen(), true
	for _, m := range members.Remaining() {
		if other := copyAt(m.Name); other == nil {
			reachesAll = false
		} else if !other.Seen().Equal(seen) {
			s.lagging = fmt.Sprintf("the replication between %s and %s", where, m.Name)
		}
	}
	if s.isSplit = !reachesAll; reachesAll && f.FeatureLevel() == 0 {
		s.wait("the members of %s", where)
	}
	// Seals, stable reads and new constraints wait until no earlier write can arrive.
	for _, m := range members.Remaining() {
		if last := seen.At(m.Origin); reachesAll && f.Watermark() < last {
			s.wait("the watermark of %s to pass %v", where, last)
		}
	}
}

// storedWork is the part of a survey that changes only with the commits of one copy.
type storedWork struct {
	commit    uint64   // the number of the last one
	backlogs  []string // as in survey.waiting
	functions []function.Function
}

// storedWorkOf reads a copy again only after a commit, because most steps of the clock bring none.
func (p *planet) storedWorkOf(f *fabric.Fabric, where string) (*storedWork, error) {
	core := f.Core() // a snapshot replaces it
	w := &storedWork{commit: core.DurableNumber()}
	if known := p.stored[core]; known != nil && known.commit == w.commit {
		return known, nil
	}
	var err error
	w.functions, err = function.All(f)
	if err = errors.Join(err, w.addBacklogs(f, where)); err == nil {
		p.stored[core] = w
	}
	return w, err
}

// addBacklogs finds the messages that wait for functions and pipelines. Those of other subscriptions wait for the test.
func (w *storedWork) addBacklogs(f *fabric.Fabric, where string) (err error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	for _, coll := range v.Collections() {
		if coll.Stream == nil {
			continue
		}
		log := stream.NewLog(f, coll.Name, coll.ID())
		add := func(subscription string, backlog int64, progress any) {
			if backlog > 0 {
				w.backlogs = append(w.backlogs, fmt.Sprintf("%d messages of %s in %s for %s (%v)", backlog, coll.Name, where, subscription, progress))
			}
		}
		err = errors.Join(err, partition.Each(log, func(g *partition.Subscription) error {
			if g.Spec.Pipeline == "" && !strings.HasPrefix(g.Name, trigger.SubscriptionPrefix) {
				return nil
			}
			_, end, boundsErr := v.Bounds(&coll)
			backlogs, err := g.Backlogs(v, &coll, g.Partitions())
			for i, backlog := range backlogs {
				add(g.Name, backlog, [2]any{i, end})
			}
			return errors.Join(boundsErr, err)
		}), v.Positions(&coll, func(position fabric.Position) bool {
			if record, err := stream.DecodeRecord(position.Data); err == nil && strings.HasPrefix(position.Name, trigger.SubscriptionPrefix) {
				_, end, _ := v.Bounds(&coll)
				backlog, _, _ := log.Backlog(v, &coll, &position, &record) // the consumer reports a stream that cannot be read
				add(position.Name, backlog, end)
			}
			return true
		}))
	}
	return err
}

// addDueCalls finds the timers and schedules that are due, the next one after them, and the calls that wait for seals.
func (s *survey) addDueCalls(ctx context.Context, f *fabric.Fabric, functions []function.Function, where string) (err error) {
	_, hasTimers := f.Collection(function.Timers)
	v := f.View()
	defer func() { _ = v.Close() }()
	for i := range functions {
		fn := &functions[i]
		if hasTimers {
			err = errors.Join(err, s.addTimers(v, fn, where))
		}
		if fn.Schedule != "" && scope.RunsConsumers(f, fn.Stream) {
			err = errors.Join(err, s.addSchedule(ctx, f, fn, where))
		}
	}
	return err
}

func (s *survey) addTimers(v *fabric.View, fn *function.Function, where string) error {
	for _, prefix := range fn.TimerPrefixes() {
		timers, err := function.NextTimers(v, prefix, maxOverdueTimers)
		if err != nil {
			return err
		}
		if len(timers) > 0 && timers[0].Due <= s.now {
			s.wait("the timer %s of %s in %s", timers[0].ID, fn.Name, where)
		}
		if i := slices.IndexFunc(timers, func(t function.Timer) bool { return t.Due > s.now }); i >= 0 {
			s.nextDue = min(s.nextDue, timers[i].Due)
		}
		calls, err := function.FinalCalls(v, prefix)
		if err != nil {
			return err
		}
		if len(calls) > 0 && !s.isSplit { // a seal needs all members
			s.lagging = fmt.Sprintf("the final values for %s in %s", fn.Name, where)
		}
	}
	return nil
}

func (s *survey) addSchedule(ctx context.Context, f *fabric.Fabric, fn *function.Function, where string) error {
	times, err := schedule.Parse(fn.Schedule)
	if err != nil {
		return err
	}
	last, err := function.LastFired(ctx, f, fn.Name)
	if err != nil {
		return err
	}
	if due := times.Next(max(last, fn.Since)); due <= s.now {
		s.wait("the schedule of %s in %s for %d", fn.Name, where, due)
	}
	s.nextDue = min(s.nextDue, times.Next(s.now))
	return nil
}
