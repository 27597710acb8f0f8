package naive

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/searchexpr"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// corpus is a collection as one inverted index analyzes it.
type corpus struct {
	documents  []*analyzed
	statistics search.Statistics
}

// analyzed is a document with its terms. It is a search.TermSink.
type analyzed struct {
	document  value.Value
	positions map[search.Field]map[string][]int
	lengths   map[search.Field]uint32
	field     search.Field
}

// Field implements search.TermSink.
func (d *analyzed) Field(f search.Field) {
	d.field = search.Field{Path: strings.Clone(f.Path), Analyzer: f.Analyzer}
}

// Term implements search.TermSink.
func (d *analyzed) Term(term []byte, position uint32) {
	if d.lengths[d.field]++; d.positions[d.field] == nil {
		d.positions[d.field] = map[string][]int{}
	}
	terms := d.positions[d.field]
	terms[string(term)] = append(terms[string(term)], int(position))
}

func (r *runner) corpus(link searchexpr.Link) *corpus {
	name := rows.Link{Collection: link.Collection.Name, Index: link.Index.Name}
	if c, ok := r.corpora[name]; ok {
		return c
	}
	c, extractor := &corpus{statistics: search.Statistics{}}, link.Index.Inverted.NewExtractor(name.Collection)
	cursor, err := r.data.Documents(link.Collection, rows.Bounds{})
	if r.stop(err) {
		return c
	}
	for cursor.Next() {
		d := &analyzed{document: r.document(cursor.Row()), positions: map[search.Field]map[string][]int{}, lengths: map[search.Field]uint32{}}
		extractor.Extract(string(cursor.Row().Key), cursor.Row().Text, d)
		c.documents = append(c.documents, d)
		for f, terms := range d.positions {
			counts := c.statistics.Field(f)
			counts.Documents++
			counts.Length += int64(d.lengths[f])
			for term := range terms {
				counts.Terms[term]++
			}
		}
	}
	r.stop(cursor.Err())
	r.stop(cursor.Close())
	if r.corpora == nil {
		r.corpora = map[rows.Link]*corpus{}
	}
	r.corpora[name] = c
	return c
}

// search tests every document of every link. Each row also gets the scores that the query asks of its document.
func (r *runner) search(doc *ast.Variable, s *ast.Search, x row) (out []row) {
	var links []searchexpr.Link
	m := matcher{statistics: search.Statistics{}, expansions: map[*search.Query]*expansion{}}
	for i, link := range s.Links {
		c, _ := r.data.Collection(link.Collection.Collection.Name)
		links = append(links, searchexpr.Link{Collection: c, Index: check.IndexNamed(c, link.Index)})
		m.statistics.Add(r.corpus(links[i]).statistics)
	}
	queries, err := searchexpr.Build(&r.functions, s.Cond, r.evals(s.Operands, x), links)
	for again := err == nil; again; {
		again, err = searchexpr.Resolve(queries, m.statistics)
	}
	if r.stop(err) {
		return nil
	}
	for i, link := range links {
		for _, m.doc = range r.corpus(link).documents {
			if _, ok := m.match(queries[i], &search.Scorer{}); !ok {
				continue
			}
			found := x.with(doc, m.doc.document)
			for call, v := range r.scores {
				if call.Args[0].(*ast.Ref).Var == doc {
					scorer, err := searchexpr.Scorer(call.Name, r.evals(call.Args[1:], x))
					r.stop(err)
					score, _ := m.match(queries[i], &scorer)
					found[v] = value.Float(score)
				}
			}
			out = append(out, found)
		}
	}
	return out
}

// scoreVariables gives each call of a scorer a variable.
func scoreVariables(b *ast.Block) map[*ast.Call]*ast.Variable {
	scores := map[*ast.Call]*ast.Variable{}
	ast.WalkBlock(b, nil, func(e ast.Expr) bool {
		if call, ok := e.(*ast.Call); ok {
			if f, ok := fn.Lookup(call.Name); ok && f.Role == fn.Scorer {
				scores[call] = &ast.Variable{Name: call.Name}
			}
		}
		return true
	})
	return scores
}

// vectorLoop is the loop of a vector search, which skips the documents without a vector.
func (r *runner) vectorLoop(s *check.VectorSearch, in []row) []row {
	c, _ := r.data.Collection(s.Collection)
	index := s.Index(c).Vector
	for _, x := range in {
		if _, err := index.Vector(nil, r.eval(s.Vector, x)); err != nil {
			r.fail(fn.ErrorSearch, "invalid query vector: %v", err)
		}
	}
	return slices.DeleteFunc(r.operation(s.Loop, in, nil), func(x row) bool {
		_, err := index.Vector(nil, r.eval(s.Field, x))
		return err != nil
	})
}
