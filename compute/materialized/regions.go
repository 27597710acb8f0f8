package materialized

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// RegionKey prefixes a row's key with the name of its region (a geo-partition). A key that already has the prefix is
// returned unchanged, unless the rest is empty or begins with @ or a colon.
// Other keys become REGION:@KEY, hashed if too long, which collides neither with an unchanged key nor with
// REGION:ID, the key prefix of one person's rows. If region is empty, the key is returned unchanged.
func RegionKey(region, key string) string {
	if region == "" {
		return key
	}
	if rest, ok := strings.CutPrefix(key, region+":"); ok && rest != "" && rest[0] != '@' && rest[0] != ':' {
		return key
	}
	if len(region)+len(":@")+len(key) > maxKeyBytes {
		key = hashKey(key)
	}
	return region + ":@" + key
}

// Locality says how the rows of a query relate to the documents of one collection.
type Locality int

// Unless the rows are Combined, the results over the parts of the collection add up to the result over all of it.
const (
	Combined     Locality = iota // a row or its key may depend on several documents
	PerDocument                  // each row comes from one document, and a hash is its key
	DocumentKeys                 // each row comes from one document, with whose key its own begins
	OneToOne                     // a document has at most one row, with the same key
)

// LocalityOf returns the locality of the rows, provided that each part of the collection can read all others whole.
func (p *Plan) LocalityOf(collection string) Locality {
	switch {
	case p.keys == fromDocument:
		return OneToOne
	case p.keys == fromDocumentAndOrdinal:
		return DocumentKeys
	case p.ReadsUnnamed() || countMentions(p.body, collection) != 1:
		return Combined
	}
	var document *ast.Variable
	for _, o := range p.body.Ops {
		switch o := o.(type) {
		case *ast.Let, *ast.Filter, *ast.Sort:
		case *ast.For:
			if in, ok := o.In.(*ast.CollectionRef); ok && in.Collection.Name == collection {
				document = o.Var
			}
		case *ast.Return:
			if document != nil && !o.Distinct {
				return localityOfRow(o.Expr, document)
			}
		default:
			return Combined
		}
	}
	return Combined
}

func countMentions(body *ast.Block, collection string) (n int) {
	ast.WalkBlock(body, nil, func(e ast.Expr) bool {
		if c, ok := e.(*ast.CollectionRef); ok && c.Collection.Name == collection {
			n++
		}
		return true
	})
	return n
}

// localityOfRow finds out where a returned value gets its _key.
func localityOfRow(row ast.Expr, document *ast.Variable) Locality {
	switch e := row.(type) {
	case *ast.Ref:
		if e.Var == document {
			return DocumentKeys
		}
	case *ast.Object:
		switch key := keyMember(e); {
		case slices.ContainsFunc(e.Members, func(m ast.ObjectMember) bool { return m.Computed != nil }):
		case key == nil:
			return PerDocument
		case ast.Same(key, &ast.Attribute{Of: ref(document), Name: "_key"}):
			return DocumentKeys
		}
	case *ast.Call:
		for i := len(e.Args) - 1; i >= 0 && e.Name == "MERGE"; i-- {
			if l := localityOfRow(e.Args[i], document); l != PerDocument {
				return l
			}
		}
	}
	return Combined
}

// GroupedQuery returns a query for full refreshes whose rows get the same keys as in the circuit: SplitGroup takes them apart. It
// returns "" if ResultKeys assigns those keys.
func GroupedQuery(text string) string {
	p, err := Analyse(text)
	if err != nil || p.keys != fromGroup {
		return ""
	}
	if s, _ := asSimpleQuery(p.body); s.collect == nil { // RETURN DISTINCT
		body := s.withReturn(&ast.Array{Items: []ast.Expr{s.returnOp.Expr}}, s.returnOp.Expr)
		body.Ops[len(body.Ops)-1].(*ast.Return).Distinct = true
		return (&ast.Query{Body: body}).String()
	}
	body, _ := withKeys(p.body)
	return (&ast.Query{Body: body}).String()
}

// SplitGroup returns the key and the row of a pair of group values and row.
func SplitGroup(pair value.Value) (key string, row value.Value) {
	var values []value.Value
	for _, v := range pair.Items()[0].Items() {
		values = append(values, circuit.Normalize(v))
	}
	return GroupKey(values), pair.Items()[1]
}
