package distribute

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// analysis records where a query touches geo-partitioned (placed) collections. Their rows are divided into regions, such as eu and us, each
// stored only at certain locations. A query over them is split into a subquery for each region, and a final part that combines the results at
// the coordinator: the location that received the query.
type analysis struct {
	Config
	constants
	rowOf          map[*ast.Variable]*rows.Collection // the variables of loops over placed collections
	position       map[*ast.Variable]int              // orders the loops as in the query text; always positive
	policies       map[string]region.Policy           // by region: what locations outside it may do with its data
	names          map[string]bool                    // the variable names in use
	nextVariableID int
	err            error // the first reason to reject the query
	cutErr         error // why the query cannot be split, although it may run unchanged in a single region

	searched         map[*ast.Search]*rows.Collection        // see searchedCollection
	members          map[*rows.Collection][]*rows.Collection // see membersOf
	sharesStatistics ast.Set                                 // see findSharedStatistics
	mixesPlacements  bool                                    // a view links collections that are placed differently
}

func (a *analysis) fail(err error) { a.err = cmp.Or(a.err, err) }

func newAnalysis(checked *check.Checked, cfg Config) *analysis {
	a := &analysis{
		Config: cfg, nextVariableID: checked.Variables, policies: map[string]region.Policy{}, names: map[string]bool{},
		rowOf: map[*ast.Variable]*rows.Collection{}, position: map[*ast.Variable]int{},
		searched: map[*ast.Search]*rows.Collection{}, members: map[*rows.Collection][]*rows.Collection{}, sharesStatistics: ast.Set{},
		constants: constants{bind: map[string]value.Value{}, defined: map[*ast.Variable]ast.Expr{}, lists: map[*ast.Variable]ast.Expr{}},
	}
	for _, m := range cfg.Bind.Members() {
		a.bind[m.Name] = m.Value
	}
	for _, r := range cfg.Regions {
		a.policies[r.Name] = r.Outside
	}
	a.indexVariables(checked.Query.Body.Ops...)
	return a
}

// indexVariables records what variables stand for. It must run again over operations that were rewritten.
func (a *analysis) indexVariables(ops ...ast.Operation) {
	ast.WalkBlock(&ast.Block{Ops: ops}, func(o ast.Operation) bool {
		a.steps++
		switch o := o.(type) {
		case *ast.Let:
			a.defined[o.Var] = o.Expr
		case *ast.Collect:
			for _, g := range o.Groups {
				a.defined[g.Var] = g.Expr
			}
		case *ast.For:
			a.lists[o.Var], a.rowOf[o.Var], a.position[o.Var] = o.In, a.scannedCollection(o.In), a.steps
		}
		return true
	}, nil)
}

// newVariable makes a variable with an unused name.
func (a *analysis) newVariable(name string) *ast.Variable {
	v := &ast.Variable{Name: name + strconv.Itoa(a.nextVariableID), ID: a.nextVariableID, Internal: true}
	a.nextVariableID++
	a.reserveName(v)
	return v
}

// reserveName renames a variable that would hide a collection, or clash with another variable, in the text of a region's subquery.
func (a *analysis) reserveName(v *ast.Variable) {
	for {
		if _, exists := a.Reader.Collection(v.Name); !exists && !a.names[v.Name] {
			a.names[v.Name] = true
			return
		}
		v.Name += strconv.Itoa(v.ID)
	}
}

// placedCollection returns the collection of a name if it is placed.
func (a *analysis) placedCollection(name string) *rows.Collection {
	if c, ok := a.Reader.Collection(name); ok && c.Placement != nil {
		return c
	}
	return nil
}

// collectionName resolves an argument that takes a collection.
func (a *analysis) collectionName(e ast.Expr) (name string, known bool) {
	if c, ok := e.(*ast.CollectionRef); ok {
		return c.Collection.Name, true
	}
	v, known := a.constant(e)
	return v.Str(), known
}

// scansCollection reports whether the result of a function depends on all rows of its first argument.
func scansCollection(f *fn.Function) bool {
	return f != nil && f.Reads && f.Role == 0 && len(f.Params) > 0 && f.Params[0].Types&fn.Collection != 0 && f.Name != "DOCUMENT" && f.Name != "SCHEMA_GET"
}

// scannedCollection returns the placed collection that an expression is, searches or counts.
func (a *analysis) scannedCollection(e ast.Expr) *rows.Collection {
	if c, ok := e.(*ast.CollectionRef); ok {
		return a.placedCollection(c.Collection.Name)
	}
	if s, ok := e.(*ast.Search); ok {
		return a.searchedCollection(s)
	}
	if c, f := functionOf(e); scansCollection(f) {
		name, _ := a.collectionName(c.Args[0])
		return a.placedCollection(name)
	}
	return nil
}

// mayScanUnknown reports whether a call may scan a collection that is known only at run time. In a region it would miss the rows of the others.
func (a *analysis) mayScanUnknown(e ast.Expr) bool {
	c, f := functionOf(e)
	if scansCollection(f) {
		_, known := a.collectionName(c.Args[0])
		return !known
	}
	return f != nil && callsByName(f) // CALL and APPLY may call any function
}

// isUnreplicated reports whether each location has its own rows of a collection, so that no other can read it for the coordinator.
func isUnreplicated(c *rows.Collection) bool { return c.Local && c.Placement == nil }

// needsCoordinator reports whether only the coordinator can evaluate an expression.
func (a *analysis) needsCoordinator(e ast.Expr) bool {
	named := e
	if c, f := functionOf(e); f != nil && f.Reads {
		if len(c.Args) == 0 { // COLLECTIONS() lists the local ones too
			return true
		}
		named = a.resolve(c.Args[0])
		if id, ok := named.(*ast.Call); ok && id.Name == "CONCAT" { // as in DOCUMENT(CONCAT("collection/", key))
			named = id.Args[0]
		}
	} else if _, ok := e.(*ast.CollectionRef); !ok {
		return false
	}
	name, _ := a.collectionName(named)
	name, _, _ = strings.Cut(name, "/")
	c, exists := a.Reader.Collection(name)
	return exists && isUnreplicated(c) || a.mayScanUnknown(e)
}

// lookup is a call of DOCUMENT, the query function that fetches documents by key, on a placed collection.
type lookup struct {
	collection *rows.Collection
	argument   ast.Expr      // the key, the _id, or an array of them
	keys       []value.Value // the keys that are known before the query runs
	complete   bool          // the call reads no other keys
	array      bool
	bare       bool // some key was given without its shard
}

func (l *lookup) addKey(key string) {
	keys := []string{key}
	if check.HasBareKeys(l.collection) {
		keys = l.collection.Placement.WholeKeys(key)
	}
	for _, whole := range keys {
		l.keys = append(l.keys, value.String(whole))
	}
	l.bare = l.bare || keys[0] != key
	l.complete = l.complete && len(keys) == 1 // only the executor notices that a key is ambiguous
}

// lookupOf returns nil unless e is a call of DOCUMENT that reads a placed collection.
func (a *analysis) lookupOf(e ast.Expr) *lookup {
	c, ok := e.(*ast.Call)
	if !ok || c.Name != "DOCUMENT" {
		return nil
	}
	l := &lookup{argument: c.Args[len(c.Args)-1], complete: true}
	named, scalar := "", false
	if len(c.Args) > 1 {
		named, _ = a.collectionName(c.Args[0])
		if l.collection = a.placedCollection(named); l.collection == nil {
			return nil
		}
	}
	// If the argument depends on a loop over a constant list, inspect it once for each item.
	a.eachBinding(l.argument, func() {
		ids, array := a.items(l.argument)
		if l.array = l.array || array; !array {
			ids, scalar = []ast.Expr{l.argument}, true
		}
		for _, id := range ids {
			v, known := a.constant(id)
			name, key, isID := strings.Cut(v.Str(), "/")
			if !isID {
				name, key = named, v.Str()
			}
			l.collection = cmp.Or(l.collection, a.placedCollection(name))
			if known && l.collection != nil && l.collection.Name == name {
				l.addKey(key)
			} else {
				l.complete = false
			}
		}
	})
	// The keys count as complete only if the argument is always an array or always a single key.
	if l.complete = l.complete && scalar != l.array; l.collection == nil {
		return nil
	}
	return l
}

// firstPlaced returns the name of a placed collection that some operations are known to read or write, or "".
func (a *analysis) firstPlaced(ops ...ast.Operation) string {
	var found *rows.Collection
	ast.WalkBlock(&ast.Block{Ops: ops}, func(o ast.Operation) bool {
		switch o := o.(type) {
		case *ast.Modify:
			found = cmp.Or(found, a.placedCollection(o.Into.Name))
		case *ast.Upsert:
			found = cmp.Or(found, a.placedCollection(o.Into.Name))
		case *ast.Traversal, *ast.PathSearch:
			found = cmp.Or(found, walkOf(o, a).placed)
		}
		return found == nil
	}, func(e ast.Expr) bool {
		if l := a.lookupOf(e); l != nil {
			found = cmp.Or(found, l.collection)
		}
		found = cmp.Or(found, a.scannedCollection(e))
		return found == nil
	})
	if found == nil {
		return ""
	}
	return found.Name
}

func (a *analysis) touchesPlaced(ops ...ast.Operation) bool { return a.firstPlaced(ops...) != "" }

// leakedKeyRegion checks operations that are to be sent to the region here. A key in the query, such as eu:ana, is itself data of its region.
// If ops contain a key of another region whose policy forbids sending it out, leakedKeyRegion returns that region, and otherwise "".
func (a *analysis) leakedKeyRegion(here string, ops ...ast.Operation) (owner string) {
	var search func(v value.Value) bool
	// The key of a regional row has the form REGION:KEY, and its _id has COLLECTION/ before that.
	isKey := func(text string) bool {
		text = region.BareKey(text) // a comparison with a sharded key has added a shard
		prefix, rest, _ := strings.Cut(text, ":")
		name := prefix[strings.LastIndexByte(prefix, '/')+1:]
		if policy, known := a.policies[name]; known && prefix != text && !strings.HasPrefix(rest, " ") && name != here && !policy.Releases(region.RowData) {
			owner = name
		}
		return owner != ""
	}
	search = func(v value.Value) bool {
		a.steps++
		return a.steps > maxSteps || isKey(v.Str()) || slices.ContainsFunc(v.Items(), search) ||
			slices.ContainsFunc(v.Members(), func(m value.Member) bool { return isKey(m.Name) || search(m.Value) })
	}
	var hasKey func(ast.Expr) bool
	hasKey = func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Search: // walks leave out its condition
			return e.Cond != nil && anyExpr([]ast.Operation{returning(e.Cond)}, hasKey)
		case *ast.Attribute:
			return isKey(e.Name)
		case *ast.Object:
			return slices.ContainsFunc(e.Members, func(m ast.ObjectMember) bool { return isKey(m.Name) })
		case *ast.Literal, *ast.Param, *ast.Call:
			v, _ := a.constant(e)
			return search(v)
		}
		return false
	}
	anyExpr(ops, hasKey)
	return owner
}
