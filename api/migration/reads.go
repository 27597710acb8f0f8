package migration

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// A late write reaches a migration only as a second run on the row that was written. That is enough if the migration computes its writes
// from this row alone, and does so again in each run. This file finds in the code what speaks against that, and errs on the safe side.

var (
	computedIDPattern = regexp.MustCompile(`(?i)\bDOCUMENT\s*\(\s*[^'"\s]|\bIN\s+(\S+\s*\.\.\s*)?(\S+\s+)?(OUTBOUND|INBOUND|ANY)\s`)
	keepsCopyPattern  = regexp.MustCompile(`(?i)\bupsert\b|\bignore(Errors)?\b`)
	appendsPattern    = regexp.MustCompile(`(\binsert\(\s*['"]|\bINTO\s+)[\w.-]+`)
)

// MayUse reports whether a migration names a collection, or may reach it by the ids in its rows.
func (m *Migration) MayUse(collection string) bool {
	return m.Names(collection) || computedIDPattern.MatchString(m.Code)
}

// reads reports whether what a migration writes may depend on the rows of a collection.
func (m *Migration) reads(collection string) bool {
	if m.Language != C8QL {
		return m.MayUse(collection)
	}
	s := shapeOf(m.Code)
	return s.writes && (slices.Contains(s.scans, collection) || s.followsIDs && m.MayUse(collection))
}

// ReadsByName reports whether a migration may read a source that no id leads to, such as a time series. Adding to it does not count.
func (m *Migration) ReadsByName(source string) bool {
	if m.Language != C8QL {
		return (&Migration{Code: appendsPattern.ReplaceAllString(m.Code, "")}).Names(source)
	}
	s := shapeOf(m.Code)
	return s.writes && slices.Contains(s.scans, source)
}

// readsOtherRows reports whether a query that loops over a collection also looks up rows of it.
func (m *Migration) readsOtherRows(collection string) bool {
	if m.Language != C8QL {
		return false
	}
	s := shapeOf(m.Code)
	looksUp := regexp.MustCompile(`(?i:DOCUMENT)\s*\(\s*.` + regexp.QuoteMeta(collection) + `\b`)
	return s.writes && (slices.Contains(s.lookups, collection) || computedIDPattern.MatchString(m.Code) || looksUp.MatchString(m.Code))
}

// WhyPause says why late writes would make a migration wrong, or returns "". collections has the names of those in the fabric.
func (m *Migration) WhyPause(collections []string) string {
	if m.Language != C8QL {
		named := slices.DeleteFunc(slices.Clone(collections), func(name string) bool { return !m.MayUse(name) })
		switch {
		case m.RunIn != InRegions:
			return "it runs once"
		case len(named) > 1:
			return "it is a script that uses both " + named[0] + " and " + named[1]
		case insertPattern.MatchString(m.Code):
			return "it is a script that may insert documents"
		}
		return ""
	}
	switch s := shapeOf(m.Code); {
	case !s.writes:
	case len(s.lookups) > 0:
		return "it reads " + s.lookups[0] + " other than row by row"
	case s.followsIDs:
		return "it looks up other documents"
	case s.ignored != "":
		return fmt.Sprintf("a second run would ignore a change of %s (let it overwrite what it has written)", s.ignored)
	}
	return ""
}

// mayIgnoreChanges reports whether a second run might keep what a migration has computed from the earlier values of a row.
func (m *Migration) mayIgnoreChanges() bool {
	if m.Language != C8QL {
		return true
	}
	s := shapeOf(m.Code)
	return s.writes && (s.ignored != "" || s.firstInput(s.conditions) != "" || s.hidesConditions ||
		s.usesWholeRow && len(s.conditions) > 0)
}

// shape is how a query uses collections and fields.
type shape struct {
	loop           string   // see loopOf
	scans, lookups []string // all collections that it scans, and those that it scans apart from its loop
	writes, copies bool     // see CopiesFrom
	followsIDs     bool
	updatesOthers  bool            // it changes rows in the collection of its loop that it finds by a field or a constant
	otherKeys      []*ast.Variable // those that hold such keys

	assigned   []value.Path // the fields that it sets in the rows of its loop
	conditions []value.Path // the fields that decide whether it writes, and where
	values     []value.Path // the fields from which it computes what it writes
	// usesWholeRow says that values may lack fields, because the query uses a variable as a whole. hidesConditions says so of conditions.
	usesWholeRow, hidesConditions bool
	ignored                       string // describes an input whose change a second run would not follow
}

// shapeOf leaves the errors of the text to its execution.
func shapeOf(text string) (s shape) {
	bind := FirstParameters(text)
	checked, err := checkQuery(text, bind)
	if err != nil {
		return s
	}
	s.loop = loopOf(text, bind).collection
	ast.WalkBlock(checked.Query.Body, s.addOperation, func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.CollectionRef:
			s.scans = append(s.scans, e.Collection.Name)
		case *ast.Search:
			s.scans, s.hidesConditions = append(s.scans, e.Source.Name), true
		case *ast.Call:
			s.followsIDs = s.followsIDs || e.Name == "DOCUMENT"
		}
		return true
	})
	if s.lookups = slices.Clone(s.scans); s.loop != "" {
		s.lookups = slices.Delete(s.lookups, slices.Index(s.scans, s.loop), slices.Index(s.scans, s.loop)+1)
	}
	if s.updatesOthers {
		s.lookups = append(s.lookups, s.loop)
	}
	s.copies = queryCopiesFrom(text, s.loop)
	if s.copies && keepsCopyPattern.MatchString(text) {
		if s.ignored = cmp.Or(s.ignored, s.firstInput(s.values)); s.ignored == "" && s.usesWholeRow {
			s.ignored = "its row"
		}
	}
	if slices.ContainsFunc(s.conditions, func(p value.Path) bool { return overlaps(s.assigned, p) }) {
		s.ignored = cmp.Or(s.ignored, s.firstInput(s.values))
	}
	return s
}

func (s *shape) addOperation(o ast.Operation) bool {
	switch o := o.(type) {
	case *ast.Sort, *ast.Limit, *ast.Return:
	case *ast.Traversal, *ast.PathSearch:
		s.followsIDs = true
	case *ast.Filter:
		s.addCondition(o.Cond)
	case *ast.Modify:
		s.writes = true
		if _, isRow := o.Key.(*ast.Ref); !isRow {
			s.addCondition(o.Key)
		}
		s.updatesOthers = s.updatesOthers || o.Kind != ast.Insert && o.Into.Name == s.loop && s.isOtherKey(cmp.Or(o.Key, o.Doc))
		s.addWrite(nil, o.Doc, o.Kind != ast.Insert && o.Into.Name == s.loop)
	default: // a variable may serve as a condition or as a value
		s.writes = s.writes || isWrite(o)
		s.noteOtherKey(o)
		ast.Expressions(o, func(e ast.Expr) {
			fields := s.fieldsOf(e)
			s.conditions, s.values = append(s.conditions, fields...), append(s.values, fields...)
		})
	}
	return true
}

func (s *shape) noteOtherKey(o ast.Operation) {
	if let, ok := o.(*ast.Let); ok && s.isOtherKey(let.Expr) {
		s.otherKeys = append(s.otherKeys, let.Var)
	} else if loop, ok := o.(*ast.For); ok && s.isOtherKey(loop.In) {
		s.otherKeys = append(s.otherKeys, loop.Var)
	}
}

// isOtherKey reports whether a key, or that of a document, may be another than that of the loop's row.
func (s *shape) isOtherKey(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.CollectionRef, *ast.Search, *ast.Subquery: // the operations of a subquery are added by themselves
		return false
	case *ast.Ref:
		return slices.Contains(s.otherKeys, e.Var)
	case *ast.Attribute:
		return e.Name != "_key" && e.Name != "_id" || s.isOtherKey(e.Of)
	case *ast.Object:
		return slices.ContainsFunc(e.Members, func(m ast.ObjectMember) bool { return m.Name == "_key" && s.isOtherKey(m.Value) })
	case *ast.Ternary:
		return s.isOtherKey(cmp.Or(e.Then, e.Cond)) || s.isOtherKey(e.Else)
	case *ast.Call:
		if strings.HasPrefix(e.Name, "MERGE") {
			return slices.ContainsFunc(e.Args, s.isOtherKey)
		} else if strings.HasPrefix(e.Name, "UNSET") || strings.HasPrefix(e.Name, "KEEP") {
			return s.isOtherKey(e.Args[0])
		}
	}
	return true
}

func (s *shape) addCondition(e ast.Expr) {
	var inner shape
	s.conditions = append(s.conditions, inner.fieldsOf(e)...)
	s.hidesConditions = s.hidesConditions || inner.usesWholeRow
}

// memberOf splits of.name, of["name"] and HAS(of, "name").
func memberOf(e ast.Expr) (of ast.Expr, name string, ok bool) {
	var at ast.Expr
	switch e := e.(type) {
	case *ast.Attribute:
		return e.Of, e.Name, true
	case *ast.Index:
		of, at = e.Of, e.Index
	case *ast.Call:
		if e.Name == "HAS" && len(e.Args) == 2 {
			of, at = e.Args[0], e.Args[1]
		}
	}
	if l, ok := at.(*ast.Literal); ok && l.Value.Kind() == value.KindString {
		return of, l.Value.Str(), true
	}
	return nil, "", false
}

// addWrite takes the expression that a query writes at a path.
func (s *shape) addWrite(path value.Path, e ast.Expr, isOwnRow bool) {
	switch e := e.(type) {
	case *ast.Object:
		for _, m := range e.Members {
			s.addCondition(m.Computed)
			s.addWrite(path.With(m.Name), m.Value, isOwnRow)
		}
		return
	case *ast.Ternary:
		if _, isObject := e.Then.(*ast.Object); isObject || e.Then != nil && len(path) == 0 { // an update merges objects
			s.addCondition(e.Cond)
			s.addWrite(path, e.Then, isOwnRow)
			s.addWrite(path, e.Else, isOwnRow)
			return
		}
	case *ast.Call:
		if strings.HasPrefix(e.Name, "MERGE") {
			ast.Children(e, func(arg ast.Expr) { s.addWrite(path, arg, isOwnRow) })
			return
		}
	}
	fields := s.fieldsOf(e)
	if s.values = append(s.values, fields...); len(path) == 0 || path[0] == "_key" { // they choose the fields or the document
		s.conditions = append(s.conditions, fields...)
		return
	}
	if !isOwnRow {
		return
	}
	if s.assigned = append(s.assigned, path); overlaps(fields, path) { // it may keep the value that it finds
		if t, ok := e.(*ast.Ternary); ok && t.Then != nil {
			s.addCondition(t.Cond)
			fields = append(s.fieldsOf(t.Then), s.fieldsOf(t.Else)...)
		}
		s.ignored, s.hidesConditions = cmp.Or(s.ignored, s.firstInput(fields)), s.hidesConditions || s.usesWholeRow
	}
}

// fieldsOf returns the fields of variables that an expression reads, without the system fields, which never change.
func (s *shape) fieldsOf(e ast.Expr) (fields []value.Path) {
	ast.Walk(e, func(e ast.Expr) bool {
		var path value.Path
		for of, name, ok := memberOf(e); ok; of, name, ok = memberOf(e) {
			path, e = slices.Insert(path, 0, name), of
		}
		_, isVariable := e.(*ast.Ref)
		switch _, isSubquery := e.(*ast.Subquery); {
		case !isVariable:
			return !isSubquery // its operations are added by themselves
		case len(path) == 0:
			s.usesWholeRow = true
		case path[0] != "_key" && path[0] != "_id":
			fields = append(fields, path)
		}
		return false
	})
	return fields
}

// firstInput quotes the first of some fields that the query does not assign, or returns "".
func (s *shape) firstInput(fields []value.Path) string {
	for _, field := range fields {
		if !overlaps(s.assigned, field) {
			return errcode.Quote(field.String())
		}
	}
	return ""
}

func overlaps(paths []value.Path, p value.Path) bool {
	return slices.ContainsFunc(paths, func(other value.Path) bool { return p.HasPrefix(other) || other.HasPrefix(p) })
}
