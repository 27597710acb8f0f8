package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/query/searchexpr"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

func (l *lowering) modify(o *ast.Modify) {
	n := &Modify{
		Modification: o.Kind, Collection: l.collection(o.Into), Key: l.expr(o.Key), Doc: l.expr(o.Doc),
		Old: o.Old, New: o.New, Options: l.modifyOptions(o.Options, o.Kind),
	}
	if n.Collection == nil {
		return
	}
	if o.Kind == ast.Insert && n.Options.KeyField != "" && n.Options.KeyField != "_key" && !n.Collection.Stream {
		l.fail(InvalidOption, o.Pos, "option keyField needs a stream; give a document its _key")
	}
	l.b.writes = true
	n.Eager = l.p.readsFrom(n.Collection)
	l.p.add(n)
}

func (l *lowering) modifyOptions(o ast.Options, kind ast.ModifyKind) ModifyOptions {
	out := ModifyOptions{IgnoreRevs: true, KeepNull: true, MergeObjects: true}
	overwrite := false
	l.options(o, []option{
		{"ignoreErrors", flagOption(&out.IgnoreErrors)}, {"waitForSync", flagOption(&out.WaitForSync)}, {"ignoreRevs", flagOption(&out.IgnoreRevs)},
		{"keepNull", flagOption(&out.KeepNull)}, {"mergeObjects", flagOption(&out.MergeObjects)}, {"overwrite", flagOption(&overwrite)},
		{"overwriteMode", textOption(&out.Overwrite, "replace", "update", "ignore", "conflict")},
		{"keyField", textOption(&out.KeyField)}, {"exclusive", nil}, {"refillIndexCaches", nil}, {versionAttribute, refuseVersions},
	}, func(name string) bool {
		switch name {
		case "overwriteMode": // otherwise the insert is right, or fails for a key that exists
			return kind == ast.Insert && (overwrite || out.IgnoreErrors)
		case "keyField":
			return kind == ast.Insert
		case versionAttribute:
			return kind != ast.Remove && (kind != ast.Insert || overwrite || out.Overwrite == "replace" || out.Overwrite == "update")
		}
		return name != "waitForSync"
	})
	if overwrite && out.Overwrite == "" {
		out.Overwrite = "replace"
	}
	return out
}

func (l *lowering) upsert(o *ast.Upsert) {
	c := l.collection(o.Into)
	if c == nil {
		return
	}
	l.b.growing[c] = true
	found := l.b.variable("lookup")
	n := &Upsert{
		Collection: c, Search: l.expr(o.Search), LookupVar: found, Insert: l.expr(o.Insert), Replace: o.Replace,
		Old: o.Old, New: o.New, Options: l.modifyOptions(o.Options, ast.Update), Eager: l.p.readsFrom(c),
	}
	if n.Old == nil {
		n.Old = l.b.variable("OLD")
	}
	n.Update = l.expr(o.Update)
	n.Lookup = &Plan{nodes: []Node{
		&Singleton{}, &EnumerateCollection{Collection: c, Fetch: Fetch{Out: found}},
	}}
	if cond := searchCondition(found, n.Search); cond != nil {
		n.Lookup.add(&Filter{Cond: check.AlignCondition(cond, found, c, l.b.Reader, false)})
	}
	n.Lookup.add(&LimitNode{Count: literal(value.Int(1))})
	n.Lookup.add(&Return{Expr: ref(found)})
	l.b.writes = true
	l.p.add(n)
}

// searchCondition says that a document has the members of the search object.
func searchCondition(doc *ast.Variable, search ast.Expr) ast.Expr {
	object, ok := search.(*ast.Object)
	if !ok {
		return &ast.Call{Pos: search.At(), Name: "MATCHES", Args: []ast.Expr{ref(doc), search}}
	}
	var all []ast.Expr
	for _, m := range object.Members {
		var member ast.Expr = &ast.Attribute{Pos: m.Pos, Of: ref(doc), Name: m.Name}
		if m.Computed != nil {
			member = &ast.Index{Pos: m.Pos, Of: ref(doc), Index: m.Computed}
		}
		all = append(all, &ast.Binary{Pos: m.Pos, Op: ast.OpEqual, L: member, R: m.Value})
	}
	return join(ast.OpAnd, all)
}

// readsFrom tells whether a plan so far reads a collection, itself or through what may reach any collection.
func (p *Plan) readsFrom(c *rows.Collection) bool {
	return slices.ContainsFunc(p.nodes, func(n Node) bool {
		switch n := n.(type) {
		case *EnumerateCollection:
			return n.Collection == c
		case *Search:
			if slices.ContainsFunc(n.Links, func(link searchexpr.Link) bool { return link.Collection.Name == c.Name }) {
				return true
			}
		case *Traversal, *PathSearch:
			return true
		case *SubqueryNode:
			return n.Plan.readsFrom(c)
		}
		found := false
		eachExpr(n, func(e ast.Expr) {
			ast.Walk(e, func(x ast.Expr) bool {
				switch x := x.(type) {
				case *ast.Call:
					found = found || readsData(x.Name)
				case *ast.Subquery:
					found = true
				}
				return !found
			})
		})
		return found
	})
}

func (l *lowering) traversal(o *ast.Traversal) {
	n := &Traversal{
		Vertex: o.Vertex, Edge: o.Edge, Path: o.Path, Start: l.expr(o.Start), PruneVar: o.PruneVar,
		Prune: l.within(o.Prune, varSet{}.with(o.Vertex, o.Edge, o.Path)), Options: l.traversalOptions(o.Options, false),
		NeedVertex: true, NeedEdge: true,
	}
	n.Min, n.Max = depths(l.expr(o.Min), l.expr(o.Max))
	n.Graph, n.Edges = l.edges(o.Set, o.Direction, n.Options)
	if n.Options.UniqueVertices == "global" && n.Options.Order == "dfs" {
		l.fail(10, o.Pos, "uniqueVertices: \"global\" needs order: \"bfs\" or \"weighted\"")
	}
	l.p.add(n)
}

// depths fills in what was left out.
func depths(least, most ast.Expr) (low, high ast.Expr) {
	switch {
	case least == nil:
		least = literal(value.Int(1))
		if most == nil {
			most = least
		}
	case most == nil:
		most = least
	}
	return least, most
}

func (l *lowering) pathSearch(o *ast.PathSearch) {
	n := &PathSearch{
		Search: o.Kind, Vertex: o.Vertex, Edge: o.Edge, Path: o.Path, Start: l.expr(o.Start), Target: l.expr(o.Target),
		Options: l.traversalOptions(o.Options, true), NeedVertex: true, NeedEdge: true,
	}
	if o.Kind == ast.KPaths {
		n.Min, n.Max = depths(l.expr(o.Min), l.expr(o.Max))
	}
	n.Graph, n.Edges = l.edges(o.Set, o.Direction, n.Options)
	l.p.add(n)
}

func (l *lowering) traversalOptions(o ast.Options, pathSearch bool) TraversalOptions {
	out := TraversalOptions{UniqueVertices: "none", UniqueEdges: "path", DefaultWeight: 1}
	bfs := false
	order := textOption(&out.Order, "dfs", "bfs", "weighted")
	l.options(o, []option{
		{"order", order}, {"mode", order}, {"bfs", flagOption(&bfs)}, {"uniqueVertices", textOption(&out.UniqueVertices, "none", "path", "global")},
		{"uniqueEdges", textOption(&out.UniqueEdges, "none", "path", "global")}, {"weightAttribute", textOption(&out.WeightAttribute)},
		{"defaultWeight", numberOption(&out.DefaultWeight)}, {"vertexCollections", namesOption(&out.VertexCollections)},
		{"edgeCollections", namesOption(&out.EdgeCollections)}, {"maxProjections", nil}, {"parallelism", nil}, {"useCache", nil},
	}, func(name string) bool {
		switch name {
		case "order", "mode", "uniqueVertices", "uniqueEdges":
			return !pathSearch
		case "weightAttribute", "defaultWeight":
			return pathSearch || out.Order == "weighted"
		}
		return true
	})
	if out.Order == "" {
		out.Order = "dfs"
		if bfs {
			out.Order = "bfs"
		}
	}
	return out
}

// option is a member of OPTIONS. take reads its value, or says what it should be; without take it has no effect.
type option struct {
	name string
	take func(v value.Value) (want string)
}

// options reads the members of OPTIONS, whatever their capitals. An unknown one gives a warning, so that a query for another version of
// the language runs. An invalid one fails the query if its result could be wrong without it: matters decides that, once the valid ones
// are read. It is nil for options that only choose among plans.
func (l *lowering) options(o ast.Options, known []option, matters func(name string) bool) {
	if o == nil {
		return
	}
	type problem struct {
		name, text string
		pos        ast.Pos
		harmless   bool
	}
	var problems []problem
	for _, m := range o.Members {
		if m.Computed != nil {
			name, err := l.optionValue(m.Computed)
			if err != nil {
				problems = append(problems, problem{text: err.Error(), pos: m.Computed.At()})
				continue
			}
			m.Name = operator.ToString(name)
		}
		switch i := slices.IndexFunc(known, func(k option) bool { return strings.EqualFold(k.name, m.Name) }); {
		case i < 0:
			var all []string
			for _, k := range known {
				if k.take != nil && k.name != versionAttribute {
					all = append(all, k.name)
				}
			}
			l.warn(m.Pos, "unknown option '%s'; there are %s", cut(m.Name), strings.Join(all, ", "))
		case known[i].take != nil:
			name := known[i].name
			if v, err := l.optionValue(m.Value); err != nil {
				problems = append(problems, problem{name: name, text: err.Error(), pos: m.Value.At()})
			} else if want := known[i].take(v); want != "" && !v.IsNull() {
				text := fmt.Sprintf("option %s cannot be %s; want %s", name, cut(v.String()), want)
				problems = append(problems, problem{name: name, text: text, pos: m.Pos, harmless: meansDefault(name, v)})
			}
		}
	}
	for _, p := range problems {
		if p.harmless || matters == nil || !matters(p.name) {
			l.warn(p.pos, "%s", p.text)
		} else {
			l.fail(InvalidOption, p.pos, "%s", p.text)
		}
	}
}

// meansDefault reports whether an invalid value asks for what happens without the option. Only uniqueEdges is on by default.
func meansDefault(name string, v value.Value) bool {
	if v.Kind() == value.KindBool {
		return v.Bool() == (name == "uniqueEdges")
	}
	return v.Kind() == value.KindString && v.Str() == ""
}

const versionAttribute = "versionAttribute"

func refuseVersions(value.Value) (want string) {
	return "none, because versions are not compared: FILTER by the version, or declare the field increasing"
}

// mostWarnings is how many warnings a plan has.
const mostWarnings = 10

func (l *lowering) warn(pos ast.Pos, format string, args ...any) {
	l.warned(InvalidOption, pos, fmt.Sprintf(format, args...))
}

func (l *lowering) warned(number int, pos ast.Pos, text string) {
	if len(l.b.warnings) < mostWarnings {
		l.b.warnings = append(l.b.warnings, Warning{Number: number, Text: fmt.Sprintf("%s, at line %d, column %d", text, pos.Line, pos.Column)})
	}
}

// cut shortens what is shown of a query.
func cut(text string) string {
	const shown = 60
	if len(text) <= shown {
		return text
	}
	return strings.ToValidUTF8(text[:shown], "") + "..."
}

// flagOption reads the truth of any value.
func flagOption(to *bool) func(value.Value) string {
	return func(v value.Value) string {
		*to = operator.ToBool(v)
		return ""
	}
}

func numberOption(to *float64) func(value.Value) string {
	return func(v value.Value) string {
		if v.Kind() == value.KindString {
			v, _ = value.Parse([]byte(v.Str()), value.DefaultLimits)
		}
		if v.Kind() != value.KindNumber {
			return "a number"
		}
		*to = v.Float64()
		return ""
	}
}

// textOption reads one of these strings, or any when there are none.
func textOption(to *string, list ...string) func(value.Value) string {
	return func(v value.Value) string {
		switch {
		case v.Kind() != value.KindString && len(list) == 0:
			return "a string"
		case len(list) == 0:
			*to = v.Str()
		case slices.Contains(list, strings.ToLower(v.Str())):
			*to = strings.ToLower(v.Str())
		default:
			return strings.Join(list, ", ")
		}
		return ""
	}
}

// namesOption reads a string or an array of them.
func namesOption(to *[]string) func(value.Value) string {
	return func(v value.Value) string {
		items := []value.Value{v}
		if v.Kind() == value.KindArray {
			items = v.Items()
		}
		out := []string{}
		for _, item := range items {
			if item.Kind() != value.KindString {
				return "a name, or an array of them"
			}
			out = append(out, item.Str())
		}
		*to = out
		return ""
	}
}

// edges finds where edges come from: each collection once, so that no path has an edge of it twice. One that is named with
// several directions is followed both ways.
func (l *lowering) edges(set ast.EdgeSet, direction ast.Direction, o TraversalOptions) (graph string, out []EdgeSource) {
	add := func(name string, d ast.Direction, pos ast.Pos) {
		if len(o.EdgeCollections) > 0 && !slices.Contains(o.EdgeCollections, name) {
			return
		}
		if at := slices.IndexFunc(out, func(known EdgeSource) bool { return known.Collection.Name == name }); at >= 0 {
			if out[at].Direction != d {
				out[at].Direction = ast.Any
			}
			return
		}
		found := l.collection(ast.Collection{Pos: pos, Name: name})
		if found != nil {
			out = append(out, EdgeSource{Collection: found, Direction: d})
		}
	}
	if set.Graph == nil {
		for _, e := range set.Edges {
			d := e.Direction
			if d == 0 {
				d = direction
			}
			add(e.Collection.Name, d, e.Collection.Pos)
		}
		return "", out
	}
	name, ok := l.constant(set.Graph)
	if !ok || name.Kind() != value.KindString {
		l.fail(1924, set.Pos, "the name of a graph must be a string")
		return "", nil
	}
	g, found, err := l.b.Reader.Graph(name.Str())
	switch {
	case err != nil:
		if l.err == nil {
			l.err = err
		}
		return "", nil
	case !found:
		l.fail(1924, set.Pos, "graph %q is not known", name.Str())
		return "", nil
	}
	for _, d := range g.Edges {
		add(d.Collection, direction, set.Pos)
	}
	return name.Str(), out
}
