package fabric

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Locations accept writes concurrently and merge them later, so two writes that each meet a constraint can break it together. This file
// validates the constraints of a collection, which the code calls promises, and refuses the combinations that cannot be enforced.

// Declaration is a change to the constraints of a collection. It comes from two options of a request. "strong" lets only one location at
// a time, the home, write each document. "invariants" lists unique keys, checks, foreign keys (references) and fields that only increase.
type Declaration = schema.Declaration

// Declare parses the "strong" and "invariants" of a request as a declaration by this location. A nil argument changes nothing.
func (ps *Promises) Declare(strong, invariants *value.Value) (Declaration, error) {
	f := ps.fabric
	d, err := schema.Declare(strong, invariants)
	if err != nil {
		return d, failure(BadArgument, "%v", err).from(err)
	}
	d.By, _ = f.Membership()                  // this location's replica id
	d.Number = f.cfg.Options.Random()>>12 | 1 // the id of the change: never zero, and with 52 bits exact as a JSON number
	return d, RecordCheckFields(&d, f.cfg.Options.Compile)
}

// RecordCheckFields records which fields each check constraint of a declaration reads, and refuses checks that do not compile.
func RecordCheckFields(d *Declaration, compile func(text string) (*Predicate, error)) error {
	if d.Invariants == nil || len(d.Invariants.Check) == 0 {
		return nil
	}
	checks := checkCache{compile: compile}
	for _, text := range d.Invariants.Check {
		if len(text) > maxCheckBytes {
			return failure(BadArgument, "invariants.check: a predicate has %d bytes, at most %d are allowed", len(text), maxCheckBytes)
		}
		p, err := checks.get(text)
		if err == nil {
			err = d.Invariants.SetCheckFields(text, p.Fields)
		}
		if err != nil {
			return failure(BadArgument, "invariants.check: %v", err).from(err)
		}
	}
	return nil
}

const (
	maxInvariants = 32   // per collection
	maxCheckBytes = 4096 // per predicate
)

// checkNewPromises validates the constraints of a new collection and adds the options that they imply to spec. mergeRules has
// the CRDT type of each field that declares one.
func checkNewPromises(s *schema.Schema, spec *CollectionSpec, mergeRules map[string]value.Value) error {
	coll := Collection{CollectionSpec: *spec}
	coll.Promises = schema.PromisesOf(spec.Extra)
	if coll.Promises.Empty() {
		return nil
	}
	var err error
	if coll.CRDT, err = parseDeclarations(coll.CRDT, mergeRules); err != nil {
		return err
	}
	spec.WaitForSync = spec.WaitForSync || coll.Promises.RequiresSync()
	if err := checkPromises(s, &coll); err != nil {
		return err
	}
	if len(coll.Promises.Increasing) > 0 && schema.PlacementOf(spec.Extra) == nil {
		spec.Extra = maps.Clone(spec.Extra)
		maps.Copy(spec.Extra, schema.RaisedPathOptions(crdt.Declarations{}, coll.CRDT))
	}
	return nil
}

// checkChangedPromises validates the constraints after a change of options and adds the options that they imply to props.
func checkChangedPromises(s *schema.Schema, c *Collection, props *Properties) error {
	next := *c
	if props.Declaration != nil {
		if err := checkImmutableRules(&c.Promises, props.Declaration); err != nil {
			return err
		}
		next.Promises = c.Promises.WithDeclaration(*props.Declaration)
		if err := checkStillIncreasing(&c.Promises, &next.Promises); err != nil {
			return err
		}
	}
	if next.Promises.Empty() && c.Promises.Empty() {
		return nil
	}
	if props.AllowAsync != nil {
		next.AllowAsync = *props.AllowAsync
	}
	if props.WaitForSync != nil && !*props.WaitForSync && next.Promises.RequiresSync() {
		return failure(BadArgument, "waitForSync is false: strong documents and unique values are acknowledged when they are on disk, so leave it out or send true").in(c.Name, "")
	}
	var err error
	if next.CRDT, err = parseDeclarations(next.Declared, props.CRDT); err != nil {
		return err
	}
	// Concurrent declarations can leave promises that do not fit together. That must not prevent their withdrawal, or unrelated changes.
	present := c.Promises.Names()
	adds := slices.ContainsFunc(next.Promises.Names(), func(name string) bool { return !slices.Contains(present, name) })
	if adds || next.AllowAsync || len(props.CRDT) > 0 {
		if err := checkPromises(s, &next); err != nil {
			return err
		}
		if err := checkRetainedRules(c, next.CRDT); err != nil { // it now has those of the increasing fields
			return err
		}
		if err := checkRaisedPaths(c, next.CRDT); err != nil {
			return err
		}
	}
	if text := next.Promises.Text(); text != c.Promises.Text() {
		if props.Extra = maps.Clone(props.Extra); props.Extra == nil {
			props.Extra = map[string]string{}
		}
		if props.Extra[schema.ExtraPromises] = text; c.Definition == nil {
			maps.Copy(props.Extra, schema.RaisedPathOptions(c.CRDT, next.CRDT))
		}
		if on := true; next.Promises.RequiresSync() {
			props.WaitForSync = &on
		}
	}
	return nil
}

// checkImmutableRules refuses to change how homes are assigned (per document, per collection or by a field), or to redefine a foreign
// key. Locations that have not yet applied the change would follow the old rule.
func checkImmutableRules(current *schema.Promises, d *Declaration) error {
	if d.Home != nil && *d.Home != "" && current.Strong() && *d.Home != current.Home {
		return failure(BadArgument, `strong: the home is %q and cannot be changed to %q: send "strong": false first, then declare it again`, current.Home, *d.Home)
	}
	if !slices.Contains(d.Kinds, schema.ReferenceKind) {
		return nil
	}
	for _, r := range d.Invariants.Reference {
		i := slices.IndexFunc(current.Reference, func(old schema.Reference) bool { return old.Field == r.Field })
		if i >= 0 && !current.Reference[i].Same(r) {
			return failure(BadArgument, "invariants.reference: the reference %s cannot be changed: remove it first, then declare it again", r.Field)
		}
	}
	return nil
}

// checkPromises refuses constraints that cannot be enforced on the collection.
func checkPromises(s *schema.Schema, c *Collection) error {
	p := &c.Promises
	refuse := func(format string, args ...any) error { return failure(BadArgument, format, args...).in(c.Name, "") }
	if p.Empty() {
		return nil
	}
	if err := kindOf(c).checkSupports(&c.CollectionSpec, ofConstraints); err != nil {
		return err
	}
	switch {
	case c.Local:
		return refuse("a local collection cannot have strong documents or invariants: no other location writes to it; for uniqueness, use a unique index")
	case c.AllowAsync:
		return refuse("allowAsync cannot be combined with strong documents or invariants: a write that is acknowledged before it is on disk could be lost after others relied on it")
	case len(p.Names()) > maxInvariants:
		return refuse("%d invariants are declared: at most %d are allowed", len(p.Names()), maxInvariants)
	case len(p.Unique) > 0 && c.Expiring():
		return refuse("documents of this collection expire, so they cannot have unique keys (a location cannot know when the others have seen an expiry): remove documents explicitly, or use a collection without expiry")
	}
	if i := slices.IndexFunc(p.Reference, func(r schema.Reference) bool { return r.HideChild }); i >= 0 && len(p.Unique) > 0 {
		return refuse("invariants: unique keys cannot be combined with onConflict child of the reference %s: it hides documents that may reappear after others have taken their unique values. "+
			"Leave out onConflict, so that documents stay while others refer to them, or leave out the unique keys", p.Reference[i].Field)
	}
	if err := addIncreasing(c); err != nil {
		return err
	}
	for _, fields := range p.Unique {
		if err := checkLastWriterWins(c, schema.NameOf(schema.Unique, fields...), fields); err != nil {
			return err
		}
	}
	for _, text := range p.Check {
		if err := checkLastWriterWins(c, schema.NameOf(schema.Check, text), p.Named[text]); err != nil {
			return err
		}
	}
	return checkReferences(s, c)
}

// checkLastWriterWins refuses fields that do not merge by last writer wins, because a merge could produce a value that no write was
// checked for. Other fields of the same object are refused too, since the object is written whole.
func checkLastWriterWins(c *Collection, promise string, fields []string) error {
	for _, field := range fields {
		path, err := value.ParsePath(field)
		if err != nil {
			return failure(BadArgument, "%s: %v", promise, err).from(err)
		}
		if c.CRDT.Below(path[:1]) {
			return failure(BadArgument, "%s: there is a crdt declaration of %s, or of a field in it, so its value results from a merge: use a field without a crdt declaration", promise, path[0]).in(c.Name, "")
		}
	}
	return nil
}

// checkReferences refuses foreign keys to missing collections, and chains that mix the two conflict rules. The rule,
// schema.Reference.HideChild, applies when one location removes a parent while another adds a child: either the child is
// hidden, or the parent stays.
func checkReferences(s *schema.Schema, c *Collection) error {
	for _, r := range c.Promises.Reference {
		to, exists := s.Collection(r.Collection)
		if r.Collection == c.Name {
			to, exists = c, true
		}
		switch {
		case !exists || to.Number < schema.FirstNumber && to != c:
			return failure(BadArgument, "invariants.reference: %s refers to collection %q, which does not exist: create it first", r.Field, r.Collection).in(c.Name, "")
		case to.Local || kindOf(to).checkSupports(&to.CollectionSpec, ofReferrers) != nil:
			return failure(BadArgument, "invariants.reference: %s refers to collection %q, which is local or a time series or stream: only documents that all locations have can be referred to", r.Field, r.Collection).in(c.Name, "")
		}
	}
	return checkChains(s, c)
}

// checkChains refuses chains of references whose links have different rules for concurrent removals. It checks only the links
// that begin at c, because no others can be new.
func checkChains(s *schema.Schema, c *Collection) error {
	for _, link := range c.Promises.Reference {
		// Only these collections can have a reference that shares a collection with the link.
		others := append(s.Referring(link.Collection), s.Referring(c.Name)...)
		if to, ok := s.Collection(link.Collection); ok {
			others = append(others, to)
		}
		others = append(slices.DeleteFunc(others, func(other *Collection) bool { return other.Name == c.Name }), c)
		for _, other := range others {
			for _, next := range other.Promises.Reference {
				if link.HideChild != next.HideChild && link.Collection == next.Collection {
					return failure(BadArgument, "invariants.reference: %s.%s and %s.%s both refer to %s, and must have the same value of onConflict", c.Name, link.Field, other.Name, next.Field, link.Collection).in(c.Name, "")
				}
				if link.HideChild != next.HideChild && (next.Collection == c.Name || link.Collection == other.Name) {
					return failure(BadArgument, "invariants.reference: %s.%s and %s.%s form a chain, and must have the same value of onConflict", c.Name, link.Field, other.Name, next.Field).in(c.Name, "")
				}
			}
		}
	}
	return nil
}
