package schema

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// Folding replaces the state of a field by the value that its merge rule shows. In one log, a contradicting rule is concurrent with the
// writes under the other, so it arrives before they are folded. But a region can copy such a rule much later, when some members have
// folded and others have not. So the rule that a region got first keeps deciding how the field's state shows.
//
// A member records a rule as first if it has none for that path. Several records of a path are therefore concurrent with the writes
// under each other, and all have arrived before any of those is folded.

// scopedFirstRule, followed by {"PATH": RULE}, is such a record.
const scopedFirstRule = scopedPrefix + "firstRule:"

// firstRules returns the records among the names of options by path. The one that decides comes first: as in ReadDeclaration and
// addIncreasing, it is the first by text, and an increasing field yields to a declared type.
func firstRules(options []string) map[string][]crdt.Declaration {
	rules := map[string][]crdt.Declaration{}
	for _, option := range slices.Sorted(slices.Values(options)) {
		text, ok := strings.CutPrefix(option, scopedFirstRule)
		if !ok {
			continue
		}
		record, _ := value.Parse([]byte(text), value.DefaultLimits) // a malformed one has no members
		for _, m := range record.Members() {
			scale, _ := integer(m.Value, "scale")
			rule := crdt.Declaration{Type: crdt.Type(textAt(m.Value, "type")), By: textAt(m.Value, "by"), Scale: int(scale)}
			at := slices.IndexFunc(rules[m.Name], isIncreasing)
			if at < 0 || isIncreasing(rule) {
				at = len(rules[m.Name])
			}
			rules[m.Name] = slices.Insert(rules[m.Name], at, rule)
		}
	}
	return rules
}

func isIncreasing(rule crdt.Declaration) bool { return rule.Type == crdt.Increasing }

// mergeRules returns the rules as the parent fabric reads them.
func (d *Definition) mergeRules() crdt.Declarations {
	var c Collection
	c.Promises = d.Promises()
	_ = c.readDeclarations(d.doc) // Read reports the error
	return c.CRDT
}

// AddFirstRules adds a region's records of first rules to the patch that turns d into next. That includes rules which an older version
// has copied without a record, once another rule follows them.
func (d *Definition) AddFirstRules(patch value.Value, next *Definition) value.Value {
	before, after := d.mergeRules(), next.mergeRules()
	if value.Identical(before.Value(), after.Value()) {
		return patch
	}
	var options []string
	for _, m := range members(d.doc, "extra") {
		options = append(options, m.Name)
	}
	recorded := firstRules(options)
	record := func(path value.Path, rule crdt.Declaration) {
		name := path.String()
		if known := recorded[name]; len(known) > 0 && (!isIncreasing(rule) || slices.ContainsFunc(known, isIncreasing)) {
			return
		}
		rule.Disputed, recorded[name] = false, append(recorded[name], rule)
		patch = WithOption(patch, scopedFirstRule+string(value.AppendJSON(nil, value.Object().With(name, rule.Value()))), "true")
	}
	before.Visit(record)
	after.Visit(record)
	return patch
}

// keepFirstRules lets the first rules decide how stored state shows. A field whose rule has been replaced is disputed, because a write
// under the new rule would meet the old state only where that is not folded.
func (c *Collection) keepFirstRules() {
	recorded := firstRules(slices.Collect(maps.Keys(c.Extra)))
	for _, name := range slices.Sorted(maps.Keys(recorded)) { // a path precedes those below it
		path, err := value.ParsePath(name)
		if err != nil {
			continue
		}
		rules, declared := recorded[name], c.CRDT.At(path)
		first := rules[0]
		kept := declared
		kept.By, kept.Scale = first.By, first.Scale
		isReplaced := func(rule crdt.Declaration) bool {
			return rule.Type != declared.Type && (rule.Type != crdt.Max || !isIncreasing(declared))
		}
		if (kept != declared || slices.ContainsFunc(rules, isReplaced)) && !c.CRDT.Above(path) {
			if kept.Disputed = true; isIncreasing(kept) || kept.Type == crdt.Register {
				kept.Type = crdt.Max
			}
		}
		kept.WasIncreasing = first.Type == crdt.Max && !isIncreasing(kept) && slices.ContainsFunc(rules, isIncreasing)
		if kept != declared {
			c.CRDT, c.KeepsFirstRules = c.CRDT.Overridden(path, kept), true
		}
	}
}

// ContradictsRules reports whether c has replaced, removed or disputed a merge rule of its earlier version.
func (c *Collection) ContradictsRules(was *Collection) (contradicts bool) {
	was.CRDT.Visit(func(path value.Path, rule crdt.Declaration) {
		now := c.CRDT.At(path)
		if rule.Type == crdt.Max && isIncreasing(now) {
			now.Type = crdt.Max
		}
		contradicts = contradicts || now != rule
	})
	return contradicts
}
