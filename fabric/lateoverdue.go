package fabric

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A late row is overdue if it lacks a migration that the active version expects. Its marker or gap is in every view that has the row,
// so a reader can tell from its own view whether it may meet the old form.

// Overdue describes the overdue rows of a view.
type Overdue struct {
	Collections []string
	// Since is when a single write has become overdue, in Unix milliseconds. It is 0 for the backlog of a location that was away.
	Since int64
}

// With returns the union of o and other.
func (o Overdue) With(other Overdue) Overdue {
	if len(other.Collections) == 0 {
		return o
	}
	return Overdue{slices.Concat(o.Collections, other.Collections), max(o.Since, other.Since)}
}

// overdueCache saves readers the scan of the markers, of which a deploy has many that are not overdue.
type overdueCache struct {
	// addedAt and removedAt are the numbers of the last groups that may have added an overdue marker, or have removed any.
	addedAt, removedAt atomic.Uint64
	last               atomic.Pointer[overdueScan]
	complete           atomic.Pointer[completeSwitch]
}

// overdueScan is what the markers of a view have shown.
type overdueScan struct {
	schema   *schema.Schema
	from, to uint64 // the view had the groups up to a number between these
	marked   Overdue
	gaps     []overdueGap
}

// overdueGap has the fields of a gap's document that say when it has rows.
type overdueGap struct {
	Origin clock.Origin `json:"origin"`
	From   clock.Time   `json:"from"`
	Lowest int          `json:"lowest"`

	collection string
}

// noteChanges must run before views can show the group.
func (o *overdueCache) noteChanges(r *changelog.Record, number uint64, s *schema.Schema) {
	if !hasMarkers(s) {
		return
	}
	active := -1
	for i := range r.Transactions {
		for j := range r.Transactions[i].Changes {
			ch := &r.Transactions[i].Changes[j]
			if ch.Name != LateWritesCollection && ch.Name != LocalLateWritesCollection {
				continue
			}
			if active < 0 {
				active = activeLevel(s)
			}
			if ch.Type != changelog.Write {
				o.removedAt.Store(number)
			} else if len(ch.Text) == 0 || markerLevel(value.Lazy(ch.Text)) < active {
				o.addedAt.Store(number)
			}
		}
	}
}

func markerLevel(content value.Value) int {
	stored, _ := content.Get("level")
	level, _ := stored.Int64()
	return int(level)
}

func activeLevel(s *schema.Schema) (level int) {
	for _, c := range s.All() {
		level = max(level, c.Versions.Level)
	}
	return level
}

func hasMarkers(s *schema.Schema) bool {
	_, replicated := s.Collection(LateWritesCollection)
	_, local := s.Collection(LocalLateWritesCollection)
	return replicated || local
}

// MayHaveOverdueRows is false for a fabric or region in which no migration has met stored rows.
func (f *Fabric) MayHaveOverdueRows() bool {
	if f.Scope.Parent != nil {
		if parent := f.Scope.Parent(); parent != nil && hasMarkers(parent.Schema()) {
			return true
		}
	}
	return hasMarkers(f.Schema())
}

// Overdue returns the overdue rows of the view. In a transaction it does not count as a read.
func (v *View) Overdue() (Overdue, error) {
	if v.core.region == "" && !hasMarkers(v.state.schema) {
		return Overdue{}, nil
	}
	cache := &v.core.overdue
	scan := cache.last.Load()
	if !scan.holdsFor(v) {
		var err error
		if scan, err = scanOverdue(v); err != nil {
			return Overdue{}, err
		}
		cache.last.Store(scan)
	}
	overdue, err := overdueInRegion(v)
	overdue = scan.marked.With(overdue)
	for _, g := range scan.gaps {
		if v.Vector().At(g.Origin) > g.From {
			overdue = overdue.With(Overdue{Collections: []string{g.collection}})
		}
	}
	return overdue, err
}

func (s *overdueScan) holdsFor(v *View) bool {
	cache := &v.core.overdue
	if s == nil || s.schema != v.state.schema || s.from < cache.addedAt.Load() {
		return false
	}
	if s.from >= cache.removedAt.Load() && v.state.number >= s.from {
		return true
	}
	return len(s.marked.Collections)+len(s.gaps) == 0 && v.state.number >= s.to // a removal cannot change that there is nothing
}

// withoutTx returns a view whose reads count for no transaction. It needs no closing.
func withoutTx(of *View) *View {
	v := &View{core: of.core, reader: of.reader, state: of.state, number: of.number, wallMs: of.wallMs}
	if of.tx != nil {
		v.reader = of.tx.reader.Base()
	}
	return v
}

func scanOverdue(of *View) (*overdueScan, error) {
	v := withoutTx(of)
	scan := &overdueScan{schema: v.state.schema, from: v.state.number, to: v.number}
	for _, c := range scan.schema.All() {
		if !c.Versions.Migrated || c.Versions.Level <= c.Versions.Base || c.DefinitionOnly() {
			continue
		}
		if err := cmp.Or(scan.addMarked(v, c), scan.addGaps(v, c)); err != nil {
			return nil, err
		}
	}
	return scan, nil
}

func (s *overdueScan) addMarked(v *View, c *Collection) error {
	_, err := LateWrites{c}.Scan(v, "", 1, func(m *Marker) bool {
		if m.Level >= c.Versions.Level {
			return false
		}
		found := Overdue{Collections: []string{c.Name}}
		if m.hash != 0 { // one that was made from a log has none
			found.Since = max(m.Stamp.Time.Millis(), c.SwitchedAt)
		}
		s.marked = s.marked.With(found)
		return true
	})
	return err
}

func (s *overdueScan) addGaps(v *View, c *Collection) (err error) {
	_, exists := v.Collection(LateWritesCollection)
	for _, d := range c.Versions.Deferred {
		swept := d.Region != v.core.region || d.Level >= c.Versions.Level
		if !swept && exists {
			if _, swept, err = v.Get(LateWritesCollection, LateWrites{c}.SweptKey(d.Level)); err != nil {
				return err
			}
		}
		if !swept {
			s.marked = s.marked.With(Overdue{Collections: []string{c.Name}})
		}
	}
	if !exists {
		return nil
	}
	prefix := GapPrefix + LateWrites{c}.Prefix()
	return v.EachBetween(LateWritesCollection, prefix, prefix+"~", func(d Document) bool {
		g := overdueGap{collection: c.Name}
		if text, _ := value.Lazy(d.Text).Get("json"); json.Unmarshal([]byte(text.Str()), &g) == nil && g.Lowest < c.Versions.Level {
			s.gaps = append(s.gaps, g)
		}
		return true
	})
}
