package search

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// The limits of a definition.
const (
	maxNamedFields = 256
	maxNamedDepth  = 32
	maxAnalyzers   = 32
	maxBoost       = 1e6
)

// indexParser builds an Index.
type indexParser struct {
	index  *Index
	lookup Analyzers
}

// ParseIndex reads the body of a request that creates an inverted index. Its type and name are left to the caller.
func ParseIndex(body value.Value, analyzers Analyzers) (*Index, error) {
	x := &Index{root: &attribute{}}
	p, o := indexParser{x, analyzers}, text.ReadOptions(body)
	for _, name := range []string{"type", "name", "inBackground", "sparse"} {
		o.Take(name)
	}
	if o.Take("unique").Bool() {
		o.Fail("it cannot be unique: add a persistent index for that")
	}
	x.root.settings = p.readSettings(o, text.Identity, settings{})
	o.Bool("searchField", false)
	o.Features()
	readTuning(o, value.KindNumber, "cleanupIntervalStep", "commitIntervalMsec", "consolidationIntervalMsec", "parallelism",
		"writebufferActive", "writebufferIdle", "writebufferSizeMax", "writeBufferActive", "writeBufferIdle", "writeBufferSizeMax")
	readTuning(o, value.KindObject, "consolidationPolicy", "primarySort")
	readTuning(o, value.KindArray, "optimizeTopK", "storedValues")
	readTuning(o, value.KindBool, "cache", "primaryKeyCache")
	x.language = readLanguage(o)
	var fields []value.Value
	for _, field := range o.Value("fields", value.KindArray, value.Null()).Items() {
		if len(x.root.analyzers) > 0 && len(fields) <= maxNamedFields {
			fields = append(fields, p.readField(o, field))
		}
	}
	o.Set("fields", value.OwnItems(fields))
	if len(fields) == 0 && !x.root.includeAll {
		o.Fail("name at least one field in fields, or set includeAllFields")
	}
	if x.language != nil {
		p.checkLanguage(o)
	}
	if err := p.finish(o); err != nil {
		return nil, fmt.Errorf("invalid inverted index: %w", err)
	}
	if len(x.named) > 0 && x.language == nil {
		first := x.named[0]
		first.title = x.analyzers[first.analyzers[0]].Name == text.General
	}
	return x, nil
}

// checkLanguage refuses an index in which a language would not apply to all that Typed searches.
func (p indexParser) checkLanguage(o *text.Options) {
	fields := p.index.typedFields("")
	if len(fields) == 0 || slices.ContainsFunc(fields, func(f typedField) bool { return f.field.Analyzer != text.General }) {
		o.Fail(`language needs named text fields, all with the analyzer "text": set that analyzer, or remove language`)
	}
	p.index.termsPerByte++ // the stems
}

// readTuning records options that have no effect on this storage.
func readTuning(o *text.Options, kind value.Kind, names ...string) {
	for _, name := range names {
		o.Value(name, kind, value.Null())
	}
}

func (p indexParser) readSettings(o *text.Options, analyzer string, defaults settings) settings {
	s := readFlags(o, defaults)
	if s.analyzers = p.resolve(o, o.Text("analyzer", analyzer)); len(s.analyzers) > 0 {
		o.Set("analyzer", value.String(p.index.analyzers[s.analyzers[0]].Name))
	}
	return s
}

func readFlags(o *text.Options, s settings) settings {
	s.includeAll, s.trackPositions = o.Bool("includeAllFields", s.includeAll), o.Bool("trackListPositions", s.trackPositions)
	return s
}

// readField reads one field of an inverted index, and returns it without what it inherits.
func (p indexParser) readField(index *text.Options, field value.Value) value.Value {
	if field.Kind() == value.KindString {
		field = value.Object().With("name", field)
	}
	o, root := text.ReadOptions(field), p.index.root
	name, analyzer := o.Text("name", ""), p.index.analyzers[root.analyzers[0]].Name
	s := p.readSettings(o, analyzer, root.settings)
	boost := o.Value("boost", value.KindNumber, value.Int(1)).Float64()
	if boost < 1/maxBoost || boost > maxBoost {
		o.Fail("boost must be from %f to %.0f", 1/maxBoost, maxBoost)
	} else if boost != 1 {
		s.boost = boost
	}
	o.Set("boost", value.Float(boost))
	readTuning(o, value.KindBool, "searchField", "cache")
	o.Features()
	path, err := value.ParsePath(strings.TrimSuffix(strings.ReplaceAll(name, "[*].", "."), "[*]"))
	if err != nil || len(path) == 0 || !strings.Contains(name, "`") && strings.Contains(path.String(), "[") {
		o.Fail("name must be a path such as title, address.city or tags[*]")
		return index.Nested(name, o)
	}
	a := root
	for _, step := range path {
		if a = a.add(step); a.analyzers == nil {
			a.trackPositions = a.trackPositions || s.trackPositions
		}
	}
	if a.analyzers != nil {
		o.Fail("the field is listed twice")
	}
	a.settings = s
	p.addNamed(o, a)
	inherited := root.flags().With("analyzer", value.String(analyzer)).With("boost", value.Int(1)).With("features", value.Array())
	return withoutInherited(index.Nested(name, o), inherited)
}

func (s settings) flags() value.Value {
	return value.Object().With("includeAllFields", value.Bool(s.includeAll)).With("trackListPositions", value.Bool(s.trackPositions))
}

// withoutInherited removes redundant members, so that equal definitions have one form.
func withoutInherited(v, inherited value.Value) value.Value {
	for _, m := range inherited.Members() {
		if own, _ := v.Get(m.Name); value.Identical(own, m.Value) {
			v = v.Without(m.Name)
		}
	}
	return v
}

// ParseLink reads one link of a view.
func ParseLink(link value.Value, analyzers Analyzers) (*Index, error) {
	x := &Index{link: true, root: &attribute{}}
	p, o := indexParser{x, analyzers}, text.ReadOptions(link)
	o.Take("inBackground")
	p.readLink(o, x.root, settings{}, "none")
	if err := p.finish(o); err != nil {
		return nil, fmt.Errorf("invalid link: %w", err)
	}
	return x, nil
}

func (p indexParser) readLink(o *text.Options, a *attribute, parent settings, storeValues string) {
	a.settings = readFlags(o, parent)
	if names := o.Texts("analyzers"); len(names) > 0 {
		a.analyzers = p.resolve(o, names...)
	} else if a.analyzers == nil {
		a.analyzers = p.resolve(o, text.Identity)
	}
	var names []value.Value
	for _, i := range a.analyzers {
		names = append(names, value.String(p.index.analyzers[i].Name))
	}
	o.Set("analyzers", value.Array(names...))
	storeValues = o.Text("storeValues", storeValues, "none", "id")
	readTuning(o, value.KindBool, "cache")
	inherited := a.flags().With("analyzers", value.Array(names...)).With("storeValues", value.String(storeValues)).With("fields", value.Object())
	var fields []value.Member
	for _, m := range o.Value("fields", value.KindObject, value.Null()).Members() {
		inner, child := text.ReadOptions(m.Value), a.add(m.Name)
		if !p.addNamed(o, child) {
			return
		}
		p.readLink(inner, child, a.settings, storeValues)
		fields = append(fields, value.Member{Name: m.Name, Value: withoutInherited(o.Nested(m.Name, inner), inherited)})
	}
	o.Set("fields", value.Object(fields...))
}

// resolve adds analyzers to the index, and returns their numbers in the order of their names.
func (p indexParser) resolve(o *text.Options, names ...string) []int {
	x := p.index
	find := func(name string) int {
		return slices.IndexFunc(x.analyzers, func(a *text.Analyzer) bool { return a.Name == name })
	}
	var numbers []int
	for _, name := range names {
		if find(name) < 0 {
			a, err := p.lookup(name)
			if err != nil {
				o.Fail("%w", err)
				return nil
			}
			if name = a.Name; find(name) < 0 { // the given name may have been qualified
				x.analyzers = append(x.analyzers, a)
			}
		}
		if len(x.analyzers) > maxAnalyzers {
			o.Fail("an index can use at most %d analyzers", maxAnalyzers)
			return nil
		}
		numbers = append(numbers, find(name))
	}
	slices.SortFunc(numbers, func(i, j int) int { return strings.Compare(x.analyzers[i].Name, x.analyzers[j].Name) })
	return slices.Compact(numbers)
}

func (p indexParser) addNamed(o *text.Options, a *attribute) bool {
	switch {
	case len(p.index.named) == maxNamedFields:
		o.Fail("an index can name at most %d fields: set includeAllFields instead", maxNamedFields)
	case len(a.path) > maxNamedDepth || len(fieldPath(a.path)) > maxPathBytes:
		o.Fail("a path can have at most %d names and %d bytes", maxNamedDepth, maxPathBytes)
	case a.path[0] == "_rev":
		o.Fail("_rev cannot be indexed")
	default:
		p.index.named = append(p.index.named, a)
		return true
	}
	return false
}

func (p indexParser) finish(o *text.Options) (err error) {
	x := p.index
	x.root.complete()
	for _, a := range x.analyzers {
		x.termsPerByte += a.TermsPerByte()
	}
	x.properties, err = o.Done()
	return err
}
