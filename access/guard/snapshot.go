package guard

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// snapshot is one state as a caller sees it.
type snapshot struct {
	inner  rows.Snapshot
	rights *policy.Rights
	mu     sync.Mutex
	parts  map[*rows.Collection]*rows.Collection // without the indexes that the caller does not see
}

var _ query.Limited = (*snapshot)(nil)

// Settle implements rows.Snapshot.
func (s *snapshot) Settle(ctx context.Context) error { return s.inner.Settle(ctx) }

// Close implements rows.Snapshot.
func (s *snapshot) Close() error { return s.inner.Close() }

// Shape implements query.Limited.
func (s *snapshot) Shape() string { return s.rights.Shape() }

// Parameters implements query.Limited.
func (s *snapshot) Parameters() value.Value { return s.rights.Parameters() }

// Conditions implements query.Limited.
func (s *snapshot) Conditions(c *rows.Collection) [][]predicate.Part {
	return s.rights.Collection(c.Name).Filters()
}

// The system's collections of which a caller sees documents about what it may see.
const (
	collectionsListed = "_collections"
	graphsListed      = "_graphs"
	workersListed     = "_restql"
)

// of gives the rights to a collection. The list of collections may be read by everybody, as it shows what they see.
func (s *snapshot) of(name string) *policy.Collection {
	if name == collectionsListed {
		return (*policy.Rights)(nil).Collection(name)
	}
	return s.rights.Collection(name)
}

// exists tells whether a collection is there for the caller.
func (s *snapshot) exists(name string) bool { return s.of(name).Right() != 0 }

// All implements query.Limited: it tells whether the caller sees all of a collection.
func (s *snapshot) All(c *rows.Collection) bool {
	return !strings.HasPrefix(c.Name, "_") && s.of(c.Name).SeesAll()
}

// every tells whether the caller sees something of every document of a collection.
func (s *snapshot) every(c *rows.Collection) bool {
	return !strings.HasPrefix(c.Name, "_") && s.of(c.Name).SeesRows()
}

// readable fails when nothing of a collection may be read.
func (s *snapshot) readable(c *rows.Collection) error {
	if !s.of(c.Name).Right().Has(policy.Read) {
		return policy.Missing(policy.Read, c.Name)
	}
	return nil
}

// show gives a document as the caller sees it, false when it does not.
func (s *snapshot) show(p *policy.Collection, doc *rows.Row) (rows.Row, bool) {
	switch doc.Collection.Name {
	case collectionsListed:
		name, _ := value.Lazy(doc.Text).Get("name")
		return *doc, s.exists(name.Str())
	case workersListed:
		if !s.rights.Worker(string(doc.Key)).Has(policy.Read) {
			return *doc, false
		}
	case graphsListed:
		if !s.rights.SeesGraph(value.Lazy(doc.Text)) {
			return *doc, false
		}
	}
	return p.ShowStored(doc)
}

// Collection implements rows.Reader.
func (s *snapshot) Collection(name string) (*rows.Collection, bool) {
	c, ok := s.inner.Collection(name)
	if !ok || !s.exists(name) {
		return nil, false
	}
	return s.part(c), true
}

// Collections implements rows.Reader.
func (s *snapshot) Collections() []*rows.Collection {
	var out []*rows.Collection
	for _, c := range s.inner.Collections() {
		if s.exists(c.Name) {
			out = append(out, s.part(c))
		}
	}
	return out
}

// part gives a collection without what would tell of hidden fields: their indexes, and the schema.
func (s *snapshot) part(c *rows.Collection) *rows.Collection {
	p := s.of(c.Name)
	if !p.HidesFields() {
		return c
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if made, ok := s.parts[c]; ok {
		return made
	}
	hidden := func(x *rows.Index) bool { return hides(p, x) }
	made := *c
	made.Indexes = slices.DeleteFunc(slices.Clone(c.Indexes), hidden)
	made.Building = slices.DeleteFunc(slices.Clone(c.Building), hidden)
	made.Schema = ""
	if s.parts == nil {
		s.parts = map[*rows.Collection]*rows.Collection{}
	}
	s.parts[c] = &made
	return &made
}

// hides tells whether an index has a hidden field.
func hides(p *policy.Collection, x *rows.Index) bool {
	return slices.ContainsFunc(x.Fields, func(f rows.Field) bool { return p.Hides(f.Path) })
}

// Graph implements rows.Reader: a graph has those of its collections that exist for the caller.
func (s *snapshot) Graph(name string) (*rows.Graph, bool, error) {
	g, ok, err := s.inner.Graph(name)
	if err != nil || !ok {
		return nil, false, err
	}
	gone := func(name string) bool { return !s.exists(name) }
	out := &rows.Graph{Name: g.Name, Orphans: slices.DeleteFunc(slices.Clone(g.Orphans), gone)}
	for _, e := range g.Edges {
		if !gone(e.Collection) {
			out.Edges = append(out.Edges, rows.EdgeDefinition{Collection: e.Collection,
				From: slices.DeleteFunc(slices.Clone(e.From), gone), To: slices.DeleteFunc(slices.Clone(e.To), gone)})
		}
	}
	return out, len(out.Edges)+len(out.Orphans) > 0 || len(g.Edges)+len(g.Orphans) == 0, nil
}

// Get implements rows.Reader.
func (s *snapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	if err := s.readable(c); err != nil {
		return rows.Row{}, false, err
	}
	if s.All(c) {
		return s.inner.Get(c, key)
	}
	return s.get(c, s.of(c.Name), key)
}

func (s *snapshot) get(c *rows.Collection, p *policy.Collection, key string) (rows.Row, bool, error) {
	row, ok, err := s.inner.Get(c, key)
	if err != nil || !ok {
		return rows.Row{}, false, err
	}
	if row, ok = s.show(p, &row); !ok {
		return rows.Row{}, false, nil
	}
	return row, true, nil
}
