package fabric

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

// The schema changes by writing schema documents. The functions here make such transactions; they are prepared
// and sequenced as any other, by PrepareSchema.

// SchemaChange makes the writes of a schema change from the schema as it is now. It is called again when the
// schema moved in between.
type SchemaChange func(s *schema.Schema) ([]Write, error)

// PrepareSchema prepares a schema change.
func (c *Core) PrepareSchema(change SchemaChange, wallMs int64) (*Prepared, error) {
	return c.prepareSchema(change, wallMs, false)
}

func (c *Core) prepareSchema(change SchemaChange, wallMs int64, inOrder bool) (*Prepared, error) {
	return prepareSchemaInto(c, c.begin(wallMs, inOrder), change)
}

func prepareSchemaInto(c *Core, p *Prepared, change SchemaChange) (*Prepared, error) {
	p.system = true
	writes, err := change(p.schema)
	if err != nil {
		return nil, err
	}
	needsOwners, needsReservations := false, false
	for i := range writes {
		if name := writes[i].Collection; name != schema.Replicated && name != schema.Private {
			continue // a document that commits together with the change
		}
		w := schemaWrite{core: c, p: p, write: &writes[i]}
		if err := w.prepare(); err != nil {
			return nil, err
		}
		if coll, ok := p.schema.Described(writes[i].Collection, writes[i].Key); ok && !p.inOrder && p.orphanChecks != nil {
			for _, m := range writes[i].Document.Members() {
				c.promises.scanForMergeRules(p.orphanChecks.ctx, coll, m.Name, m.Value)
			}
		}
		expelled, err := c.expelled(p, w.expels)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(expelled, func(w Write) bool { return w.Op == removeExpiredOp }) {
			writes[i].Document = schema.WithOption(writes[i].Document, schema.ExtraExpelled, "true")
		}
		if coll := w.expels; coll != nil && !coll.Local && !coll.DefinitionOnly() { // unique indexes are local, so it drops a ttl index
			writes[i].Document = p.withChangedOption(writes[i].Document, schema.ExtraTTLDropped+p.seen.self.String())
		}
		writes, needsOwners = append(writes, expelled...), needsOwners || w.needsOwners
		needsReservations = needsReservations || w.needsReservations
	}
	if needsOwners {
		writes = append(writes, createInternal(p.schema, OwnersCollection)...)
	}
	if p.declaresCrossing {
		writes = append(writes, createInternal(p.schema, ReferencesCollection)...)
	}
	if needsReservations {
		writes = append(writes, createInternal(p.schema, UniqueValuesCollection)...)
	}
	return p, c.prepareInto(p, Transaction{Writes: writes})
}

// expels finds the collection of which a write to a schema document drops a ttl index, or to which it adds a unique one.
func expels(s *schema.Schema, w *Write) (*schema.Collection, bool) {
	c, ok := s.Described(w.Collection, w.Key)
	if !ok || w.Op != Update {
		return nil, false
	}
	changed, _ := w.Document.Get("indexes")
	for _, m := range changed.Members() {
		x, there := c.IndexNamed(m.Name)
		parts := m.Value.Items()
		unique := len(parts) > 2 && parts[2].Bool()
		if m.Value.IsNull() && there && x.Name == m.Name && x.Type == schema.TTL || !there && unique && c.Expiring() {
			return c, true
		}
	}
	return nil, false
}

// maxNameBytes bounds the names of collections and indexes.
const maxNameBytes = 128

func checkName(what, name string) error {
	if name == "" || len(name) > maxNameBytes {
		return failure(BadArgument, "a %s name has 1 to %d bytes, this one has %d", what, maxNameBytes, len(name))
	}
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		if letter || r == '_' || i > 0 && (r >= '0' && r <= '9' || r == '-' || r == '.') {
			continue
		}
		return failure(BadArgument, "%s name %q: it begins with a letter or _, then letters, digits, _, - and . are allowed", what, name)
	}
	return nil
}

// CreateCollection makes the change that creates a collection. declarations are CRDT declarations by path.
func CreateCollection(spec CollectionSpec, declarations map[string]value.Value) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		if err := checkName("collection", spec.Name); err != nil {
			return nil, err
		}
		if spec.Type != DocumentCollection && spec.Type != EdgeCollection {
			return nil, failure(BadArgument, "collection type %d is not known: 2 is documents, 3 is edges", spec.Type)
		}
		if s.Occupant(&spec) != nil {
			return nil, failure(CollectionExists, "collection %q exists already", spec.Name).in(spec.Name, "")
		}
		if err := checkNotReserved(s, spec.Name, spec.Extra[schema.ExtraPlacement]); err != nil && !spec.Local && !NeedsReservation(&spec) {
			return nil, err
		}
		if spec.Model == "" {
			spec.Model = "DOC"
		}
		declared, err := parseDeclarations(crdt.Declarations{}, declarations)
		if err == nil && spec.Expires {
			err = checkLasting(&spec, crdt.Declarations{}, declared)
		}
		if err != nil {
			return nil, err
		}
		if err := declarable(&spec, len(declarations) > 0); err != nil {
			return nil, err
		}
		if err := checkNewPlacement(&spec, declarations); err != nil {
			return nil, err
		}
		if err := checkNewPromises(s, &spec, declarations); err != nil {
			return nil, err
		}
		id := s.NewIdentity(&spec)
		doc := s.WithEndedGeneration(schema.DocumentOf(spec, id.Generation, declarations), id)
		if doc = doc.With("name", value.String(id.Name)); id.Name != spec.Name && !s.OnlyCollectionHas(id.Name) {
			doc = schema.WithOption(doc, schema.ExtraMovedTo, spec.Name)
		}
		return []Write{NewWrite(Insert, home(spec.Local), schema.Key(id.Name, id.Generation), doc)}, nil
	}
}

// checkLasting refuses counters with bounds where documents expire. No location may take such a counter back to its beginning alone,
// so each expired document would leave a record for good. Local collections have no other location. What stood before may stay.
func checkLasting(in *schema.CollectionSpec, stood, declared crdt.Declarations) error {
	var field string
	declared.Visit(func(path value.Path, d crdt.Declaration) {
		if d.Sides != 0 && stood.At(path).Type == crdt.Register && field == "" {
			field = path.String()
		}
	})
	if in.Local || field == "" {
		return nil
	}
	return failure(BadArgument, "field %s is a counter with min or max, which outlives its document, so the documents of this collection cannot expire: declare the counter without min and max, or make the collection local", field).
		in(in.Name, "")
}

// ParseSchema reads what documents of a collection must look like, and gives the text for CollectionSpec.Extra: "" for null
// and {}, which take a schema away.
func ParseSchema(v value.Value) (string, error) {
	d, err := validation.Parse(v)
	if err != nil {
		return "", failure(SchemaInvalid, "%v", err).from(err)
	}
	if d == nil {
		return "", nil
	}
	return string(value.AppendJSON(nil, d.Value())), nil
}

// declarable refuses what a new collection cannot be, or cannot have besides.
func declarable(spec *CollectionSpec, declarations bool) error {
	k := kindOf(&Collection{CollectionSpec: *spec})
	err := k.declare(spec)
	if err == nil && (declarations || !spec.CRDT.Empty()) {
		err = k.checkSupports(spec, ofDeclarations)
	}
	if err == nil && spec.Extra[schema.ExtraSchema] != "" {
		err = k.checkSupports(spec, ofSchema)
	}
	if err == nil && spec.Events {
		err = k.checkSupports(spec, ofEvents)
	}
	return err
}

func home(local bool) string {
	if local {
		return schema.Private
	}
	return schema.Replicated
}

// parseDeclarations adds declarations to those that stand, refusing what would change one.
func parseDeclarations(standing crdt.Declarations, declarations map[string]value.Value) (crdt.Declarations, error) {
	out := standing
	for _, text := range sortedKeys(declarations) {
		path, err := value.ParsePath(text)
		if err != nil {
			return out, failure(BadArgument, "crdt declaration: %v", err).from(err)
		}
		d, err := crdt.ParseDeclaration(path, declarations[text])
		if err != nil {
			return out, failure(BadArgument, "%v", err).from(err)
		}
		if old := standing.At(path); old.Type != "" {
			if old.Disputed {
				return out, failure(BadArgument, "field %s was declared differently by two locations at once, and is a register from then on: declare a new field", text)
			}
			if old != d {
				return out, failure(BadArgument, "field %s is declared as %s: a declaration cannot be changed or removed", text, old.Type)
			}
			continue
		}
		if err := checkWildcards(path); err != nil {
			return out, err
		}
		if out, err = out.With(path, d); err != nil {
			return out, failure(BadArgument, "%v", err).from(err)
		}
	}
	return out, nil
}

// checkWildcards refuses declarations that would look as if they reached into arrays or held for many fields. Stores have
// such ones from before: they stand, and concern fields of exactly these names.
func checkWildcards(path value.Path) error {
	for i, name := range path {
		field, index, indexed := strings.Cut(name, "[")
		indexed = indexed && strings.Trim(index, "*0123456789") == "]"
		if !indexed && (name == "" || strings.Trim(name, "*") != "") {
			continue
		}
		full := path[:i:i]
		if indexed && field != "" {
			full = append(full, field)
		}
		full = append(append(full, "apple"), path[i+1:]...)
		return failure(BadArgument, "crdt declaration of %q: a declaration is for one field, and an array merges as one value: keep an object in place of the array, and declare each field by its full path, such as %q; or make each element a document",
			path.String(), full.String())
	}
	return nil
}

// patchCollection makes the change that patches the schema document of a live collection.
func patchCollection(name string, patch func(c *schema.Collection) (value.Value, error)) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		c, ok := s.Collection(name)
		if !ok || c.Number < schema.FirstNumber {
			return nil, failure(CollectionNotFound, "collection %q does not exist", name).in(name, "")
		}
		if c.Publisher.Name != "" {
			return nil, failure(BadArgument, "%s belongs to the collection %s: it ends when that no longer publishes its changes", name, c.Publisher.Name).in(name, "")
		}
		doc, err := patch(c)
		if err != nil {
			return nil, err
		}
		return []Write{NewWrite(Update, home(c.Local), c.Key(), doc)}, nil
	}
}

// DropCollection makes the change that ends a collection.
func DropCollection(name string) SchemaChange {
	return patchCollection(name, func(*schema.Collection) (value.Value, error) {
		return value.Object(value.Member{Name: "dropped", Value: value.Bool(true)}), nil
	})
}

// Properties are the options of a collection that can change. Nil and absent ones stay.
type Properties struct {
	WaitForSync, AllowAsync, HasStream *bool
	Extra                              map[string]string
	CRDT                               map[string]value.Value
	Declaration                        *Declaration // of promises
	Events                             *bool        // publish each change
	WallMs                             int64        // present time, for Events
}

// SetProperties makes the change that sets options and adds CRDT declarations.
func SetProperties(name string, props Properties) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		return patchCollection(name, func(c *schema.Collection) (value.Value, error) { return patchProperties(s, c, props) })(s)
	}
}

func patchProperties(s *schema.Schema, c *schema.Collection, props Properties) (none value.Value, err error) {
	declared, err := parseDeclarations(c.Declared, props.CRDT)
	if err == nil && c.Expiring() {
		err = checkLasting(&c.CollectionSpec, c.Declared, declared)
	}
	if err == nil {
		err = checkRetainedRules(c, declared)
	}
	if err != nil {
		return none, err
	}
	if len(props.CRDT) > 0 {
		err = kindOf(c).checkSupports(&c.CollectionSpec, ofDeclarations)
	}
	if err == nil && props.Extra[schema.ExtraSchema] != "" {
		err = kindOf(c).checkSupports(&c.CollectionSpec, ofSchema)
	}
	if err != nil {
		return none, err
	}
	if err := checkChangedPromises(s, c, &props); err != nil {
		return none, err
	}
	if props.Events != nil && *props.Events != c.Events {
		if err := kindOf(c).checkSupports(&c.CollectionSpec, ofEvents); err != nil {
			return none, err
		}
		props.Extra = maps.Clone(props.Extra)
		if props.Extra == nil {
			props.Extra = map[string]string{}
		}
		props.Extra[schema.ExtraEvents] = c.Publishing(*props.Events, props.WallMs, maxClockOffsetMs)
	}
	var members []value.Member
	for _, option := range []struct {
		name string
		set  *bool
	}{{"waitForSync", props.WaitForSync}, {"allowAsync", props.AllowAsync}, {"stream", props.HasStream}} {
		if option.set != nil {
			members = append(members, value.Member{Name: option.name, Value: value.Bool(*option.set)})
		}
	}
	var extra, added []value.Member
	for k, v := range props.Extra {
		extra = append(extra, value.Member{Name: k, Value: value.String(v)})
	}
	for k, v := range props.CRDT {
		added = append(added, value.Member{Name: k, Value: schema.DeclarationValue(v)})
	}
	members = append(members, value.Member{Name: "extra", Value: value.Object(extra...)},
		value.Member{Name: "crdt", Value: value.Object(added...)})
	return value.Object(members...), nil
}

// CreateIndex makes the change that adds an index. found is the equal one that stood already, or else one without an
// ID that says what is being added.
func CreateIndex(name string, wanted IndexSpec, found *Index) SchemaChange {
	return patchCollection(name, func(c *schema.Collection) (value.Value, error) {
		spec := wanted.Normal()
		if err := checkIndex(c, &spec); err != nil {
			return value.Value{}, err
		}
		for _, x := range c.Indexes {
			if sameIndex(withoutHints(x.IndexSpec), withoutHints(spec)) && (spec.Name == "" && !(x.IsSearch() && strings.HasPrefix(x.Name, rows.LinkPrefix)) || x.Name == spec.Name) {
				*found = x
				return value.Object(), nil
			}
		}
		if spec.Type == schema.TTL {
			if err := checkLasting(&c.CollectionSpec, crdt.Declarations{}, c.Declared); err != nil {
				return value.Value{}, err
			}
		}
		if spec.Name == "" {
			spec.Name = freeIndexName(c, spec)
		}
		if _, ok := c.IndexNamed(spec.Name); ok {
			return value.Value{}, failure(BadArgument, "collection %q has another index %q", name, spec.Name).in(name, "")
		}
		*found = Index{IndexSpec: spec}
		return value.Object(value.Member{Name: "indexes",
			Value: value.Object(value.Member{Name: spec.Name, Value: schema.IndexValue(spec)})}), nil
	})
}

// Cells says what cells a geo index is made of.
type Cells = schema.Cells

func freeIndexName(c *schema.Collection, spec IndexSpec) string {
	base := spec.Type + "_" + strings.NewReplacer("[*]", "", "`", "", ".", "_").Replace(strings.Join(spec.Fields, "_"))
	if spec.IsSearch() && (len(spec.Fields) == 0 || checkName("index", base) != nil) {
		base = spec.Type
	}
	if len(base) > maxNameBytes-8 {
		base = base[:maxNameBytes-8]
	}
	name := base
	for n := 2; ; n++ {
		if _, taken := c.IndexNamed(name); !taken {
			return name
		}
		name = fmt.Sprintf("%s_%d", base, n)
	}
}

const maxIndexFields = 16

func checkIndex(c *schema.Collection, spec *IndexSpec) error {
	if err := kindOf(c).checkSupports(&c.CollectionSpec, ofIndexes); err != nil {
		return err
	}
	switch spec.Type {
	case schema.Persistent, schema.Hash, schema.SkipList, schema.TTL, schema.Geo, schema.Fulltext, schema.Inverted, schema.Vector:
	default:
		return failure(BadArgument, "index type %q is not known: persistent, hash, skiplist, ttl, geo, fulltext, inverted and vector are", spec.Type)
	}
	if spec.Name != "" {
		if err := checkName("index", spec.Name); err != nil {
			return err
		}
	}
	if spec.IsSearch() {
		return checkSearchIndex(spec)
	}
	if len(spec.Fields) == 0 || len(spec.Fields) > maxIndexFields {
		return failure(BadArgument, "an index has 1 to %d fields, this one has %d", maxIndexFields, len(spec.Fields))
	}
	for _, f := range spec.Fields {
		if path, _, err := schema.FieldPath(f); err != nil || len(path) == 0 {
			return failure(BadArgument, "index field %q is not a path", f).from(err)
		}
	}
	if spec.Type == schema.TTL && (len(spec.Fields) != 1 || spec.ExpireAfter < 0 || strings.Contains(spec.Fields[0], "[*]")) {
		return failure(BadArgument, "a ttl index has one plain field and expireAfter of at least 0 seconds")
	}
	if err := checkPlaces(spec); err != nil {
		return err
	}
	if spec.ExpireAfter > schema.MaxExpireAfter {
		return failure(BadArgument, "expireAfter is %d seconds: at most %d, a thousand years, are possible", spec.ExpireAfter, int64(schema.MaxExpireAfter))
	}
	if spec.Type == schema.TTL && len(c.Promises.Unique) > 0 {
		return failure(BadArgument, "documents of a collection with unique keys cannot expire: no location knows for sure when another one has seen that; remove them instead").in(c.Name, "")
	}
	if spec.Unique && !c.Local {
		return failure(BadArgument, "unique indexes are possible on local collections only, for now")
	}
	return nil
}

// checkPlaces checks what is particular to geo and fulltext indexes.
func checkPlaces(spec *IndexSpec) error {
	most := map[string]int{schema.Geo: 2, schema.Fulltext: 1}[spec.Type]
	if most == 0 {
		return nil
	}
	if len(spec.Fields) > most || strings.Contains(strings.Join(spec.Fields, ""), "[*]") {
		return failure(BadArgument, "a %s index has at most %d fields, without [*]", spec.Type, most)
	}
	if spec.Unique {
		return failure(BadArgument, "a %s index cannot be unique", spec.Type)
	}
	if spec.MinLength > text.MaxWord {
		return failure(BadArgument, "minLength is %d: no word of a fulltext index is longer than %d", spec.MinLength, text.MaxWord)
	}
	return nil
}

// DropIndex makes the change that ends an index, named by name, id or handle.
func DropIndex(name, indexName string, dropped *Index) SchemaChange {
	return patchCollection(name, func(c *schema.Collection) (value.Value, error) {
		x, ok := c.IndexNamed(indexName)
		if !ok {
			return value.Value{}, failure(IndexNotFound, "collection %q has no index %q", name, indexName).in(name, "")
		}
		if x.Type == schema.Edge {
			return value.Value{}, failure(BadArgument, "the edge index of an edge collection cannot be dropped")
		}
		if x.Reference {
			return value.Value{}, failure(BadArgument, "index %s belongs to the reference of %s: take that out of the invariants of the collection, and the index goes with it", x.Name, x.Fields[0])
		}
		*dropped = x
		return value.Object(value.Member{Name: "indexes", Value: value.Object(value.Member{Name: x.Name, Value: value.Null()})}), nil
	})
}

// ReplaceSearchIndex makes the change that drops the index old, and renames the search index built. An empty newName is generated.
func ReplaceSearchIndex(collection, old, built, newName string) SchemaChange {
	return patchCollection(collection, func(c *schema.Collection) (value.Value, error) {
		x, ok := c.IndexNamed(built)
		if !ok {
			return value.Value{}, failure(IndexNotFound, "the successor of index %q was dropped: repeat the change", old).in(collection, "")
		}
		if x.Name = newName; newName == "" {
			x.Name = freeIndexName(c, x.IndexSpec)
		} else if _, taken := c.IndexNamed(newName); taken && newName != old {
			return value.Value{}, failure(BadArgument, "collection %q has another index %q", collection, newName).in(collection, "")
		}
		indexes := value.Object().With(old, value.Null()).With(built, value.Null()).With(x.Name, schema.IndexValue(x.IndexSpec))
		return value.Object().With("indexes", indexes), checkIndex(c, &x.IndexSpec)
	})
}

// CheckUnique says whether the documents of a local collection allow a unique index. It must run where nothing
// else is sequenced.
func (c *Core) CheckUnique(name string, spec IndexSpec, wallMs int64) error {
	collection, ok := c.schema.Collection(name)
	if !ok || !spec.Unique {
		return nil
	}
	holders := map[string]string{}
	var violated error
	space := c.keys.DocumentSpace(collection.Number)
	v := &View{core: c, reader: c.db, state: c.state.Load(), wallMs: c.begin(wallMs, true).judgedMs}
	err := v.each(collection, "", false, func(d Document) bool {
		doc, err := d.Value()
		if err != nil {
			violated = corrupt(append(space, d.Key...), err)
			return false
		}
		x := Index{IndexSpec: spec}
		for _, entry := range index.Entries(&x, doc, d.Key) {
			if holder, taken := holders[string(entry)]; taken {
				violated = duplicateValue(name, holder, d.Key)
				return false
			}
			holders[string(entry)] = d.Key
		}
		return true
	})
	if violated != nil {
		return violated
	}
	return err
}
