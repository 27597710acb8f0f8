package migration

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Selection decides which rows the loops of one batch see. A loop is the batch's first query over a collection. Later queries with
// another text are lookups for its rows, and see everything.
type Selection struct {
	Over string // in a region: see Relocation
	// Trial is set for a run that will be rolled back. It names a separate instance of a script, whose clock stands at TrialMs.
	Trial   string
	TrialMs int64

	loops []string            // the collections to which the selection applies
	keys  map[string][]string // their selected rows; nil for all but the late inserts
	found *[]string           // if set, all recorded collections count as loops, and it collects those that the batch reads
	texts map[string]string   // the loop of each collection
	used  map[string]bool     // if set, it collects the arguments of Uses
}

// Restrict returns the query to run in place of text, and the filter for its view.
func (s *Selection) Restrict(tx *fabric.Tx, text string, bind value.Value) (string, *fabric.RowFilter) {
	s.Uses(text)
	for _, m := range bind.Members() {
		if strings.HasPrefix(m.Name, "@") && m.Value.Kind() == value.KindString {
			s.Uses(m.Value.Str())
		}
	}
	if len(s.loops) == 0 && s.found == nil {
		return text, nil
	}
	l := loopOf(text, bind)
	coll, exists := tx.View().Collection(l.collection)
	if !exists || coll.DefinitionOnly() || s.found != nil && !isRecorded(coll) || s.found == nil && !slices.Contains(s.loops, coll.Name) {
		return text, nil
	}
	if first, ok := s.texts[coll.Name]; ok && first != text {
		return text, nil
	}
	if s.texts == nil {
		s.texts = map[string]string{}
	}
	if s.texts[coll.Name] = text; s.found != nil && !slices.Contains(*s.found, coll.Name) {
		*s.found = append(*s.found, coll.Name)
	}
	if s.keys == nil {
		return text, fabric.LateWrites{Of: coll}.WithoutInserted(tx, !l.followsIDs)
	}
	var keys []value.Value
	for _, key := range s.keys[coll.Name] {
		if keys = append(keys, value.String(key)); coll.Placement != nil && region.BareKey(key) != key {
			keys = append(keys, value.String(region.BareKey(key)))
		}
	}
	return text[:l.body] + " FILTER `" + l.variable + "`._key IN " + string(value.AppendJSON(nil, value.Array(keys...))) + " " + text[l.body:], nil
}

// loop is the outermost FOR of a query that treats each row of a collection by itself.
type loop struct {
	collection, variable string
	body                 int // the offset of the operation that follows it
	followsIDs           bool
}

// loopOf returns the zero loop for a query that has none, or that combines its rows.
func loopOf(text string, bind value.Value) (l loop) {
	checked, err := checkQuery(text, bind)
	if err != nil {
		return l
	}
	var first *ast.For
	for _, o := range mainLoop(checked.Query.Body, map[*ast.Variable]ast.Expr{}) {
		switch o := o.(type) {
		case *ast.For:
			if first == nil {
				first = o
			}
		case *ast.Collect, *ast.Window:
			return l
		case *ast.Return:
			if o.Distinct {
				return l
			}
		case *ast.Limit:
			if bind.IsNull() { // a query without pages selects the first rows
				return l
			}
		}
	}
	if first == nil || sourceOf(first) == "" {
		return l
	}
	search := func(b *ast.Block) {
		if i := slices.Index(b.Ops, ast.Operation(first)); i >= 0 && i+1 < len(b.Ops) {
			l.collection, l.variable, l.body = sourceOf(first), first.Var.Name, b.Ops[i+1].At().Offset
		}
	}
	search(checked.Query.Body)
	var uses Footprint
	ast.WalkBlock(checked.Query.Body, uses.add, func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Subquery:
			search(e.Body)
		case *ast.Call:
			uses.FollowsIDs = uses.FollowsIDs || e.Name == "DOCUMENT"
		}
		return true
	})
	l.followsIDs = uses.FollowsIDs
	return l
}
