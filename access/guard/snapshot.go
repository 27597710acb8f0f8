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

// snapshot filters a read view by a caller's rights: it hides the collections, documents and fields that the caller may not read.
type snapshot struct {
	inner     rows.Snapshot
	rights    *policy.Rights
	rightsErr error // set if looking up the caller's memberships, such as its teams, failed; reads and writes then fail
	mu        sync.Mutex
	redacted  map[*rows.Collection]*rows.Collection // collections without the indexes of hidden fields
}

var _ query.Limited = (*snapshot)(nil)

// Settle implements rows.Snapshot. It waits until the snapshot's data is durable.
func (s *snapshot) Settle(ctx context.Context) error { return s.inner.Settle(ctx) }

// Close implements rows.Snapshot.
func (s *snapshot) Close() error { return s.inner.Close() }

// Shape implements query.Limited. It describes the caller's rules without the values of its attributes, so callers with the
// same shape can share a query plan.
func (s *snapshot) Shape() string { return s.rights.Shape() }

// Parameters implements query.Limited. It returns the caller's attributes, such as its user name, as bind parameters for Conditions.
func (s *snapshot) Parameters() value.Value { return s.rights.Parameters() }

// Conditions implements query.Limited. It returns the row-level security filters of the caller's roles, for the query planner.
func (s *snapshot) Conditions(c *rows.Collection) [][]predicate.Part {
	return s.rights.Collection(c.Name).Filters()
}

// The system collections whose documents are filtered by the rights to what they describe.
const (
	collectionCatalog = "_collections"
	graphCatalog      = "_graphs"
	workerCatalog     = "_restql" // saved queries
)

// rightsTo returns the rights to a collection. Every caller may read the list of collections,
// because it is filtered.
func (s *snapshot) rightsTo(name string) *policy.Collection {
	if name == collectionCatalog {
		return (*policy.Rights)(nil).Collection(name) // nil Rights allow everything
	}
	return s.rights.Collection(name)
}

// hasAnyRight reports whether the caller has any right to a collection.
func (s *snapshot) hasAnyRight(name string) bool { return s.rightsTo(name).Right() != 0 }

// SeesAll implements query.Limited. It reports whether the caller sees all of a collection. It is false for system collections, whose names
// begin with "_", so that their documents are always filtered.
func (s *snapshot) SeesAll(c *rows.Collection) bool {
	return !strings.HasPrefix(c.Name, "_") && s.rightsTo(c.Name).SeesAll()
}

// seesEveryRow reports whether the caller sees at least part of every document.
func (s *snapshot) seesEveryRow(c *rows.Collection) bool {
	return !strings.HasPrefix(c.Name, "_") && s.rightsTo(c.Name).SeesAllRows()
}

// checkRead fails if the caller lacks the right to read a collection.
func (s *snapshot) checkRead(c *rows.Collection) error {
	if !s.rightsTo(c.Name).Right().Has(policy.Read) {
		return policy.Missing(policy.Read, c.Name)
	}
	if c.Stream && !s.rightsTo(c.Name).SeesAll() {
		return &policy.DeniedError{Text: "a role restricts the messages of " + c.Name + ": read or count them outside queries and transactions"}
	}
	return s.rightsErr
}

// filterRow returns a document without its hidden fields, or false if it is not visible.
func (s *snapshot) filterRow(p *policy.Collection, doc *rows.Row) (rows.Row, bool) {
	switch doc.Collection.Name {
	case collectionCatalog:
		name, _ := value.Lazy(doc.Text).Get("name")
		return *doc, s.hasAnyRight(name.Str())
	case workerCatalog:
		if !s.rights.Worker(string(doc.Key)).Has(policy.Read) {
			return *doc, false
		}
	case graphCatalog:
		if !s.rights.SeesGraph(value.Lazy(doc.Text)) {
			return *doc, false
		}
	}
	return p.RedactStored(doc)
}

// Collection implements rows.Reader.
func (s *snapshot) Collection(name string) (*rows.Collection, bool) {
	c, ok := s.inner.Collection(name)
	if !ok || !s.hasAnyRight(name) {
		return nil, false
	}
	return s.redact(c), true
}

// Collections implements rows.Reader.
func (s *snapshot) Collections() []*rows.Collection {
	var out []*rows.Collection
	for _, c := range s.inner.Collections() {
		if s.hasAnyRight(c.Name) {
			out = append(out, s.redact(c))
		}
	}
	return out
}

// redact returns a collection without the metadata that would reveal hidden fields: their
// indexes and the schema.
func (s *snapshot) redact(c *rows.Collection) *rows.Collection {
	p := s.rightsTo(c.Name)
	if !p.HidesFields() {
		return c
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if redacted, ok := s.redacted[c]; ok {
		return redacted
	}
	redacted := *c
	redacted.Indexes, redacted.Building = redactIndexes(p, c.Indexes), redactIndexes(p, c.Building)
	redacted.Schema = ""
	if s.redacted == nil {
		s.redacted = map[*rows.Collection]*rows.Collection{}
	}
	s.redacted[c] = &redacted
	return &redacted
}

// indexesHiddenField reports whether an index includes a hidden field.
func indexesHiddenField(p *policy.Collection, x *rows.Index) bool {
	return slices.ContainsFunc(x.Fields, func(f rows.Field) bool { return p.Hides(f.Path) })
}

// Graph implements rows.Reader. It omits the collections that do not exist for the caller. Orphans are the vertex collections that are in no edge definition.
func (s *snapshot) Graph(name string) (*rows.Graph, bool, error) {
	g, ok, err := s.inner.Graph(name)
	if err != nil || !ok {
		return nil, false, err
	}
	invisible := func(name string) bool { return !s.hasAnyRight(name) }
	out := &rows.Graph{Name: g.Name, Orphans: slices.DeleteFunc(slices.Clone(g.Orphans), invisible)}
	for _, e := range g.Edges {
		if !invisible(e.Collection) {
			out.Edges = append(out.Edges, rows.EdgeDefinition{Collection: e.Collection,
				From: slices.DeleteFunc(slices.Clone(e.From), invisible), To: slices.DeleteFunc(slices.Clone(e.To), invisible)})
		}
	}
	return out, len(out.Edges)+len(out.Orphans) > 0 || len(g.Edges)+len(g.Orphans) == 0, nil
}

// Get implements rows.Reader.
func (s *snapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	if err := s.checkRead(c); err != nil {
		return rows.Row{}, false, err
	}
	if s.SeesAll(c) {
		return s.inner.Get(c, key)
	}
	return s.get(c, s.rightsTo(c.Name), key)
}

func (s *snapshot) get(c *rows.Collection, p *policy.Collection, key string) (rows.Row, bool, error) {
	row, ok, err := s.inner.Get(c, key)
	if err != nil || !ok {
		return rows.Row{}, false, err
	}
	if row, ok = s.filterRow(p, &row); !ok {
		return rows.Row{}, false, nil
	}
	return row, true, nil
}
