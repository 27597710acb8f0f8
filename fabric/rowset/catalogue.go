package rowset

import (
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
)

// virtualName is the collection that lists collections.
const virtualName = "_collections"

// graphsName is the collection that holds the graphs.
const graphsName = "_graphs"

// catalogue has the collections of a fabric in the form that queries see. It converts a collection when a query first names it,
// and keeps the result while the schema says the same: plans are made for one *rows.Collection.
type catalogue struct {
	mu        sync.Mutex // for changes of converted
	converted sync.Map   // converted by name
	// fresh counts the conversions since the last prune, which left kept entries.
	fresh, kept int
	list        atomic.Pointer[listing]
}

type converted struct {
	from *schema.Collection
	to   *rows.Collection
}

// listing is all collections of a schema, in order of name.
type listing struct {
	schema *schema.Schema
	all    []*rows.Collection
}

// collection finds a collection of a schema by name.
func (s *Store) collection(of *schema.Schema, name string) (*rows.Collection, bool) {
	if name == virtualName {
		return s.virtual, true
	}
	from, ok := of.Collection(name)
	if !ok || from.Number < schema.FirstNumber || s.hidden(name) {
		return nil, false
	}
	if last, ok := s.catalogue.converted.Load(name); ok && last.(converted).from == from {
		return last.(converted).to, true
	}
	return s.convert(of, from), true
}

// collections lists all collections of a schema.
func (s *Store) collections(of *schema.Schema) []*rows.Collection {
	if last := s.catalogue.list.Load(); last != nil && last.schema == of {
		return last.all
	}
	names := of.Names()
	if at, there := slices.BinarySearch(names, virtualName); !there {
		names = slices.Insert(names, at, virtualName)
	}
	made := &listing{schema: of}
	for _, name := range names {
		if c, ok := s.collection(of, name); ok && !c.Stream { // queries do not read messages
			made.all = append(made.all, c)
		}
	}
	s.catalogue.list.Store(made)
	return made.all
}

// convert converts a collection. What is the same as before stays the same in memory.
func (s *Store) convert(of *schema.Schema, from *schema.Collection) *rows.Collection {
	c := &s.catalogue
	c.mu.Lock()
	defer c.mu.Unlock()
	to := convertCollection(from)
	if last, ok := c.converted.Load(from.Name); ok {
		if old := last.(converted).to; reflect.DeepEqual(old, to) {
			to = old
		} else if old.Number == to.Number {
			keepIndexes(to, old)
		}
	}
	c.converted.Store(from.Name, converted{from, to})
	c.fresh++
	s.prune(of)
	return to
}

const pruneAfter = 64

// prune forgets collections that are gone, and what was estimated of them. It looks at all entries, so it runs once in as many
// conversions.
func (s *Store) prune(of *schema.Schema) {
	if s.catalogue.fresh < s.catalogue.kept+pruneAfter {
		return
	}
	var kept []*rows.Collection
	s.catalogue.converted.Range(func(name, entry any) bool {
		if _, live := of.Collection(name.(string)); !live {
			s.catalogue.converted.Delete(name)
		} else {
			kept = append(kept, entry.(converted).to)
		}
		return true
	})
	s.catalogue.fresh, s.catalogue.kept = 0, len(kept)
	s.estimates.prune(kept)
}

func keepIndexes(fresh, old *rows.Collection) {
	for i, x := range fresh.Indexes {
		for _, y := range old.Indexes {
			if x.Number == y.Number && reflect.DeepEqual(x, y) {
				fresh.Indexes[i] = y
			}
		}
	}
}

func convertCollection(from *schema.Collection) *rows.Collection {
	c := &rows.Collection{Name: from.Name, Number: from.Number, Type: uint8(from.Type), Local: from.Local, Placement: from.Placement, ChosenKeys: from.HasChosenKeys(),
		BareOrder: from.SortsByBareKeys(), Expires: from.Expiring(), Series: convertSeries(from), Stream: from.Stream != nil,
		Schema: from.Extra[schema.ExtraSchema]}
	for i := range from.Indexes {
		// Two locations that make one name at once may leave a time series with indexes of documents.
		switch x := &from.Indexes[i]; {
		case c.Series != nil, x.Type == schema.Tokens:
		case x.Ready:
			c.Indexes = append(c.Indexes, convertIndex(x))
		default:
			c.Building = append(c.Building, convertIndex(x))
		}
	}
	return c
}

func convertIndex(from *schema.Index) *rows.Index {
	x := &rows.Index{Name: from.Name, ID: from.ID, Type: from.Type, Number: from.Number, Unique: from.Unique, Sparse: from.Sparse,
		ExpireAfter: from.ExpireAfter, GeoJSON: from.GeoJSON, MinLength: int(from.MinLength), Inverted: from.Inverted, Vector: from.Vector}
	for _, field := range from.Fields {
		path, expand, err := schema.FieldPath(field)
		if err != nil {
			continue // a merge may leave what nobody would have been allowed to write
		}
		x.Fields = append(x.Fields, rows.Field{Path: path, Expand: expand})
	}
	return x
}
