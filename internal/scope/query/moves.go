package query

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A data subject moves in three steps, each of which all members have before the next begins: the source marks it as moving, the
// target imports it, and the source closes its old name. Snapshots of the two regions could show it twice or not at all.
//
// So each snapshot comes with a Mark, whose version changes with each import and each closing. If all versions are those that the
// reader knew before it began, no snapshot is two steps ahead of another. It remains to hide the subject in the source if the target
// has it. The reader predicts that from earlier marks, and reads again if it was wrong. Without new moves this costs no round trip.
//
// The rows that were read cannot tell whether a move matters, because a scan that has missed the subject has read nothing of it. So any
// move in a scanned region counts, and a reader that has to begin again repeatedly asks the regions to pause their moves. A read by key
// compares no marks: a key names one of the two copies.

// Mark is what a snapshot of a region says about moves. A move is known by the hash of the subject's new, generated name.
type Mark struct {
	Version string      `json:",omitempty"`
	Leaving []Departure `json:",omitempty"`
	Arrived []string    `json:",omitempty"` // the moves of Hint.Ask that the snapshot has imported
}

// Departure is a move that its source has not closed.
type Departure struct {
	Move, Target string
	Hidden       bool
}

// Hint is what a reader knows of unfinished moves.
type Hint struct {
	Ask  []string `json:",omitempty"`
	Hide []string `json:",omitempty"` // those that their targets have imported
}

// ReadMark returns the mark of a region's state, and the subjects to hide in it. Package cluster/subject describes the records.
func ReadMark(g fabric.Ground, hint Hint) (m Mark, hidden []string, err error) {
	var versions []byte
	each := func(collection, prefix string, visit func(key string, doc value.Value)) {
		failure := eachRecord(g, collection, prefix, visit)
		err = cmp.Or(err, failure)
	}
	each(reserved.Confirmations, "m:", func(_ string, doc value.Value) { versions = value.AppendJSON(versions, doc) })
	if versions != nil {
		sum := sha256.Sum256(versions)
		m.Version = hex.EncodeToString(sum[:12])
	}
	each(reserved.Confirmations, "a:", func(hash string, task value.Value) {
		each(reserved.Subjects, hash, func(_ string, record value.Value) {
			name, to := field(task, "name").Str(), field(record, "to").Str()
			hide := !field(record, "next").IsNull() || !field(record, "partial").IsNull()
			if field(record, "state").Str() == region.Moving && to != "" {
				target, _ := region.OfKey(to)
				hide = slices.Contains(hint.Hide, region.RecordKey(to))
				m.Leaving = append(m.Leaving, Departure{region.RecordKey(to), target, hide})
			}
			if hide && name != "" {
				hidden = append(hidden, name)
			}
		})
	})
	for _, move := range hint.Ask {
		each(reserved.Subjects, move, func(_ string, record value.Value) {
			if !field(record, "arrived").IsNull() {
				m.Arrived = append(m.Arrived, move)
			}
		})
	}
	return m, hidden, err
}

// MarkedStore opens snapshots of a region without the subjects that have left it, and stores the mark of the last one.
type MarkedStore struct {
	*rowset.Store
	Hint Hint
	Mark *Mark
}

// Snapshot implements rows.Store.
func (s MarkedStore) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	snapshot, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	var hidden []string
	if *s.Mark, hidden, err = ReadMark(snapshot.(*rowset.Snapshot).Ground, s.Hint); err != nil {
		return nil, cmp.Or(err, snapshot.Close())
	}
	return union.Hide(snapshot, hidden), nil
}

func field(doc value.Value, name string) value.Value {
	v, _ := doc.Get(name)
	return v
}

// eachRecord visits the documents under a key prefix, with the rest of their keys. A transaction does not count them as read.
func eachRecord(g fabric.Ground, collection, prefix string, visit func(key string, doc value.Value)) error {
	c, ok := g.Schema.Collection(collection)
	if !ok {
		return nil
	}
	lower := g.Keys.Document(nil, c.Number, prefix)
	it, err := g.Unnoted.Scan(lower, layout.End(lower))
	if err != nil {
		return err
	}
	for it.Next() {
		if record := it.Value(); !codec.RecordHidden(record) {
			visit(string(it.Key()[len(lower):]), value.Lazy(slices.Clone(codec.RecordText(record))))
		}
	}
	return cmp.Or(it.Err(), it.Close())
}

// showsSameSubjects reports whether two snapshots of one region agree on where all subjects are.
func (m Mark) showsSameSubjects(other Mark) bool {
	hidden := func(m Mark) []Departure {
		return slices.DeleteFunc(slices.Clone(m.Leaving), func(d Departure) bool { return !d.Hidden })
	}
	return m.Version == other.Version && slices.Equal(hidden(m), hidden(other))
}

// mayMove reports whether moves can take rows of a collection to another region.
func mayMove(c *rows.Collection) bool {
	return c.Placement != nil && c.Placement.ShardBy == "" && !c.Stream
}

type regionMark struct {
	region string
	Mark
}

// Moves remembers the latest marks of the regions of one fabric. The zero value knows of no move.
type Moves struct {
	mu     sync.Mutex // for changes of latest
	latest atomic.Pointer[forecast]
}

// forecast is what a reader expects of the regions. It does not change.
type forecast struct {
	marks map[string]Mark
	hint  Hint
}

func (m *Moves) forecast() forecast {
	if f := m.latest.Load(); f != nil {
		return *f
	}
	return forecast{}
}

func (m *Moves) learn(marks []regionMark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := forecast{marks: map[string]Mark{}}
	maps.Copy(next.marks, m.forecast().marks)
	for _, r := range marks {
		next.marks[r.region] = r.Mark
	}
	for _, mark := range next.marks {
		for _, d := range mark.Leaving {
			if next.hint.Ask = append(next.hint.Ask, d.Move); slices.Contains(next.marks[d.Target].Arrived, d.Move) {
				next.hint.Hide = append(next.hint.Hide, d.Move)
			}
		}
	}
	m.latest.Store(&next)
}

// holds reports whether snapshots that were taken after the forecast, and with its hint, show each subject once. That is so only if
// the targets in unasked have not imported those moves, which began too late for the hint.
func (f forecast) holds(marks []regionMark) (ok bool, unasked map[string][]string) {
	if !slices.ContainsFunc(marks, func(r regionMark) bool { return r.region != marks[0].region }) {
		return true, nil
	}
	for _, source := range marks {
		if source.Version != f.marks[source.region].Version {
			return false, nil
		}
		for _, d := range source.Leaving {
			for _, target := range marks {
				switch {
				case target.region != d.Target:
				case !slices.Contains(f.hint.Ask, d.Move):
					if unasked == nil {
						unasked = map[string][]string{}
					}
					unasked[d.Target] = append(unasked[d.Target], d.Move)
				case slices.Contains(target.Arrived, d.Move) != d.Hidden:
					return false, nil
				}
			}
		}
	}
	return true, unasked
}

// showsSubjectsOnce checks snapshots against their forecast, and remembers their marks unless they fit it.
func (c *Coordinator) showsSubjectsOnce(ctx context.Context, f forecast, marks []regionMark) bool {
	ok, unasked := f.holds(marks)
	if ok && unasked == nil {
		return true
	}
	c.Moves.learn(marks)
	// States of a region with one version have the same imports, so a later state can answer for the snapshot.
	ask := Hint{Ask: slices.Concat(slices.Collect(maps.Values(unasked))...)}
	return ok && !slices.ContainsFunc(c.readMarks(ctx, slices.Collect(maps.Keys(unasked)), ask), func(now regionMark) bool {
		return now.region == "" || now.Version != f.marks[now.region].Version || len(now.Arrived) > 0
	})
}

const (
	promptMoveAttempts = 4 // enough to learn of a move and of its import
	maxMoveAttempts    = 40

	minPause = 50 * time.Millisecond
	// pauseRoundTrips covers the request for a pause, maxProbes probes and the read.
	pauseRoundTrips = 6
	maxProbes       = 3
	maxPauseGrowth  = 32
)

// pauseCall is served by package cluster/subject. 0.4.0 does not know it, and goes on with its moves.
var pauseCall = call.Call[pauseRequest, struct{}]{Method: "subject.pause.1"}

type pauseRequest struct {
	Ms int64 `json:"ms"`
}

// prepareRetry runs after a read of some regions whose forecast was wrong. It fails if there is to be no further attempt.
func (c *Coordinator) prepareRetry(ctx context.Context, names []string, attempt int) error {
	if attempt >= maxMoveAttempts || ctx.Err() != nil {
		return movedError()
	}
	began := c.Clock.Monotonic()
	if c.Probe(ctx, names); attempt == 0 { // usually the moves ended long ago
		return nil
	}
	roundTrip := c.Clock.Monotonic() - began
	c.pauseMoves(ctx, names, max(pauseRoundTrips*roundTrip, minPause)*time.Duration(min(1<<(attempt-1), maxPauseGrowth)))
	for range maxProbes { // until the steps that were under way have ended
		expected := c.Moves.forecast()
		marks := c.readMarks(ctx, names, expected.hint)
		c.Moves.learn(marks)
		if ok, unasked := expected.holds(marks); ok && unasked == nil {
			return nil
		}
	}
	if attempt >= promptMoveAttempts && env.Sleep(ctx, c.Clock, minPause/2) != nil {
		return movedError()
	}
	return nil
}

// pauseMoves asks all members of some regions to delay imports and closings, because any of them may take the next such step.
func (c *Coordinator) pauseMoves(ctx context.Context, names []string, length time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, min(length/3, closeTimeout)) // a silent member must not use up the pause of the others
	defer cancel()
	request := pauseRequest{length.Milliseconds()}
	var all sync.WaitGroup
	for _, name := range names {
		for _, location := range c.region(name).Locations {
			all.Go(func() { _, _ = pauseCall.SendAt(ctx, c.Directory, location, c.ref(name), request) }) // the marks decide
		}
	}
	all.Wait()
}

func movedError() error {
	return errcode.Fail(errcode.SubjectMoving, "data subjects moved between regions while the request read them")
}

// Probe renews the forecast for some regions, which costs less than a query that finds it outdated. It reports whether subjects may
// ever have moved between them.
func (c *Coordinator) Probe(ctx context.Context, names []string) (moved bool) {
	marks := c.readMarks(ctx, names, c.Moves.forecast().hint)
	c.Moves.learn(marks)
	return slices.ContainsFunc(marks, func(r regionMark) bool { return r.region == "" || r.Version != "" })
}

// readMarks returns the current marks of some regions, and the zero value for each that does not answer.
func (c *Coordinator) readMarks(ctx context.Context, names []string, hint Hint) []regionMark {
	marks := make([]regionMark, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		request := RowsRequest{Op: OpProbe, Caller: c.Caller(), Moves: hint}
		all.Go(func() {
			if reply, err := c.callRows(ctx, "", name, request); err == nil { // the next read reports the error
				marks[i] = regionMark{name, reply.Moves}
			}
		})
	}
	all.Wait()
	return marks
}
