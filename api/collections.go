package api

import (
	"cmp"
	"context"
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// CollectionRequest is what a collection is made of. Zero Type and Model mean
// documents.
type CollectionRequest struct {
	Name        string
	Type        uint8 // 2 documents, 3 edges
	Model       string
	Local       bool
	System      bool
	WaitForSync bool
	AllowAsync  bool
	Stream      bool
	Expires     bool
	KeyOptions  value.Value
	CRDT        value.Value // {PATH: {"type": ...}}, null for none
	TimeSeries  value.Value // {"series": [...], "time": ..., "values": [...], ...}, null for none
	Schema      value.Value // {"rule": JSON SCHEMA, "level": ..., "message": ...}, null for none
	Consistency string      // of reads that do not say one: session, bounded=AGE or stable
	Promises    PromisesRequest
	Unsynced    bool // waitForSync was asked to be false
	// Materialized is a query whose rows the collection holds, "" for one with documents of its own.
	Materialized string
	Events       bool // each change is published to a stream, too
	// Placement is nil unless the rows are stored in regions.
	Placement     *region.Placement
	RestoreSchema bool // see fabric.SchemaDeclaration
	AcrossRegions bool // a materialized query has one result for all regions

	Files value.Value // {"maxSize": BYTES, "types": [...], "public": {...}}, null for none
	Blobs bool        // the values of a key-value collection are files
}

// CollectionInfo describes a collection.
type CollectionInfo struct {
	CollectionRequest
	ID       string
	Metadata value.Value
	Indexes  []IndexInfo
	Promised PromisesInfo
	IsStream bool    // it has messages, not documents: see Streams
	Upkeep   *Upkeep // of a materialized query
	// PerRegion says that each region computes a materialized query over its own documents.
	PerRegion bool
	ReadOnly  bool
	// SearchEnabled says that the collection has the view of searchcatalog.Catalog.SetSearch.
	SearchEnabled bool
}

const (
	extraKeyOptions    = "keyOptions"
	extraGeneratesKeys = "generatesKeys"
	extraMetadata      = "metadata"
	extraSchema        = "schema"
)

// checkName accepts the names of fabrics and collections: a letter (or, for
// system ones, _), then letters, digits, _ and -, at most 64 bytes.
func checkName(what, name string, system bool) error {
	if name == "" || len(name) > 64 {
		return Fail(BadName, "a %s has 1 to 64 bytes, not %d", what, len(name))
	}
	for i, c := range []byte(name) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z':
		case i == 0 && c == '_' && system:
		case i > 0 && (c >= '0' && c <= '9' || c == '_' || c == '-'):
		case i == 0 && c == '_':
			return Fail(BadName, "%s %s: names with _ in front are of the system (isSystem)", what, quote(name))
		default:
			return Fail(BadName, "%s %s", what, quote(name))
		}
	}
	return nil
}

// spec checks a request and makes the fabric's of it.
func (r *CollectionRequest) spec() (fabric.CollectionSpec, error) {
	if r.Type == 0 {
		r.Type = uint8(fabric.DocumentCollection)
	}
	if r.Model == "" {
		r.Model = ModelDoc
	}
	out := fabric.CollectionSpec{Name: r.Name, Type: fabric.CollectionType(r.Type), Model: r.Model, Local: r.Local, System: r.System,
		WaitForSync: r.WaitForSync, AllowAsync: r.AllowAsync, HasStream: r.Stream, Expires: r.Expires, Events: r.Events}
	if err := r.checkName(); err != nil {
		return out, err
	}
	if out.Type != fabric.DocumentCollection && out.Type != fabric.EdgeCollection {
		return out, Fail(BadParameter, "type %d: want 2 for documents or 3 for edges", r.Type)
	}
	if !r.TimeSeries.IsNull() {
		var err error
		if out.Series, err = fabric.ParseSeries(r.TimeSeries); err != nil {
			return out, AsError(err)
		}
	}
	if r.KeyOptions.Kind() != value.KindNull {
		if r.KeyOptions.Kind() != value.KindObject {
			return out, Fail(BadParameter, "keyOptions is %s, want an object", r.KeyOptions.Kind())
		}
		if err := r.checkKeys(); err != nil {
			return out, err
		}
		out.Extra = map[string]string{extraKeyOptions: string(value.AppendJSON(nil, r.KeyOptions))}
		if own, _ := r.KeyOptions.Get("allowUserKeys"); !own.IsNull() && own.Kind() != value.KindBool {
			return out, Fail(BadParameter, "keyOptions.allowUserKeys is %s, want a boolean", own.Kind())
		} else if !own.IsNull() && !own.Bool() {
			// A word of its own: collections made before the option was honoured have the other one, and programs that rely on it.
			out.Extra[extraGeneratesKeys] = "true"
		}
	}
	text, err := fabric.ParseSchema(r.Schema)
	if err != nil {
		return out, AsError(err)
	}
	consistency, err := parseDefaultLevel(r.Consistency, r.Promises.Strong != nil)
	if err != nil {
		return out, err
	}
	for name, text := range map[string]string{extraSchema: text, extraConsistency: consistency} {
		if text != "" {
			if out.Extra == nil {
				out.Extra = map[string]string{}
			}
			out.Extra[name] = text
		}
	}
	return out, nil
}

// checkKeys refuses unknown key generators, and in replicated collections those that need a single location.
func (r *CollectionRequest) checkKeys() error {
	kind, _ := r.KeyOptions.Get("type")
	switch kind.Str() {
	case schema.TraditionalKeys, schema.PaddedKeys, schema.UUIDKeys:
	case schema.NumberedKeys:
		if !r.Local {
			return Fail(BadParameter, "keyOptions.type: %s keys need a collection with isLocal true, as two locations would give the same number to "+
				"different documents; traditional keys also sort by the time of the insert", quote(schema.NumberedKeys))
		}
	default:
		if !kind.IsNull() {
			return Fail(BadParameter, "keyOptions.type is %s: want traditional, padded, uuid or, in a local collection, autoincrement", kind)
		}
	}
	if kind.Str() != schema.NumberedKeys {
		return nil // clients send the others with them, as 0
	}
	for _, of := range []struct {
		name  string
		least int64
		most  int64
	}{{"offset", 0, math.MaxInt64}, {"increment", 1, 1<<16 - 1}} {
		v, _ := r.KeyOptions.Get(of.name)
		if n, whole := v.Int64(); !v.IsNull() && (v.Kind() != value.KindNumber || !whole || n < of.least || n > of.most) {
			return Fail(BadParameter, "keyOptions.%s is %s, want a whole number from %d to %d", of.name, v, of.least, of.most)
		}
	}
	return nil
}

func infoOf(c *fabric.Collection) CollectionInfo {
	out := CollectionInfo{ID: c.ID(), IsStream: c.Stream != nil, ReadOnly: c.ReadOnly}
	out.CollectionRequest = CollectionRequest{Name: c.Name, Type: uint8(c.Type), Model: c.Model, Local: c.Local, System: c.System,
		WaitForSync: c.WaitForSync, AllowAsync: c.AllowAsync, Stream: c.HasStream, Expires: c.Expires, CRDT: c.Declared.Value(), TimeSeries: declared(c), Events: c.Events, Placement: c.Placement}
	if out.Model == "" {
		out.Model = ModelDoc
	}
	out.KeyOptions = value.Object(value.Member{Name: "allowUserKeys", Value: value.Bool(true)}, value.Member{Name: "type", Value: value.String("traditional")})
	if text, ok := c.Extra[extraKeyOptions]; ok {
		if v, err := value.Parse([]byte(text), value.DefaultLimits); err == nil {
			for _, m := range out.KeyOptions.Members() {
				if said, _ := v.Get(m.Name); said.IsNull() {
					v = v.With(m.Name, m.Value)
				}
			}
			out.KeyOptions = v
		}
	}
	if c.Derived {
		out.Materialized, out.Upkeep, out.Local = matview.QueryOf(c), &Upkeep{}, false // the rows are local, the query is not
	}
	out.Metadata = value.Object()
	if text := c.Extra[extraSchema]; text != "" {
		if v, err := value.Parse([]byte(text), value.DefaultLimits); err == nil {
			out.Schema = v
		}
	}
	if text, ok := c.Extra[extraMetadata]; ok {
		if v, err := value.Parse([]byte(text), value.DefaultLimits); err == nil {
			out.Metadata = v
		}
	}
	out.Files, out.Blobs = FilesProperty(c), c.Extra[ExtraBlobs] != ""
	out.Indexes, out.Promised, out.Consistency = indexesOf(c), promisesOf(c), defaultLevelText(c)
	return out
}

// CreateCollection makes a collection.
func (s *Service) CreateCollection(ctx context.Context, c *Call, r CollectionRequest) (CollectionInfo, error) {
	if c.Rights != nil && !c.Rights.Collection(r.Name).Right().Has(policy.Admin) { // whether there is one or not
		return CollectionInfo{}, AsError(policy.Missing(policy.Admin, r.Name))
	}
	if reserved.Hidden(r.Name) {
		return CollectionInfo{}, Fail(CollectionExists, "%s", quote(r.Name))
	}
	if err := mayCreate(c, r.Local); err != nil {
		return CollectionInfo{}, err
	}
	if r.Materialized != "" {
		return createView(ctx, s, c, &r)
	}
	if r.AcrossRegions {
		return CollectionInfo{}, Fail(BadParameter, "acrossRegions needs materialized; for unique keys, put it into invariants")
	}
	spec, err := r.spec()
	if err != nil {
		return CollectionInfo{}, err
	}
	if _, err := (fabric.SchemaDeclaration{Collection: &spec, Schema: r.Schema, Restore: r.RestoreSchema}).Check(c.Fabric); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	declared, err := declarations(r.CRDT)
	if err != nil {
		return CollectionInfo{}, err
	}
	if err := checkCountLimit(s, c, "collections", func() int64 { return collectionsOf(c.Fabric) }); err != nil {
		return CollectionInfo{}, err
	}
	if err := r.addFileOptions(ctx, s, c, &spec); err != nil {
		return CollectionInfo{}, err
	}
	if err := r.locate(ctx, s, c, &spec); err != nil {
		return CollectionInfo{}, err
	}
	if err := r.addPromises(ctx, c, &spec); err != nil {
		return CollectionInfo{}, err
	}
	if err := commitCreation(ctx, s, c, spec, declared); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	s.Declarations.awaitActive(ctx, c, r.Name)
	return s.Collection(ctx, c, r.Name)
}

// Collection describes one collection.
func (s *Service) Collection(ctx context.Context, c *Call, name string) (CollectionInfo, error) {
	if err := c.open(name); err != nil {
		return CollectionInfo{}, err
	}
	v := c.Fabric.View()
	defer shut(v)
	got, ok := v.Collection(name)
	if !ok {
		return CollectionInfo{}, Fail(CollectionNotFound, "%s", quote(name))
	}
	info := c.describeCollection(got)
	addViewState(s, c, &info)
	if got.Keys.Type == schema.NumberedKeys {
		last, err := c.Fabric.LastNumber(got)
		if err != nil {
			return CollectionInfo{}, AsError(err)
		}
		number := value.Uint
		info.KeyOptions = info.KeyOptions.With("offset", number(got.Keys.Offset)).With("increment", number(got.Keys.Increment))
		if !c.isRestricted(name) { // it tells how many documents there are
			info.KeyOptions = info.KeyOptions.With("lastValue", number(last))
		}
	}
	one := []CollectionInfo{info}
	s.Declarations.describe(ctx, c, v, one)
	return one[0], c.settle(ctx, v)
}

// Collections lists the collections by name; those of the system on request.
func (s *Service) Collections(ctx context.Context, c *Call, system bool) ([]CollectionInfo, error) {
	v := c.Fabric.View()
	defer shut(v)
	var out []CollectionInfo
	all := v.Collections()
	for i := range all {
		got := &all[i]
		if reserved.Hidden(got.Name) || !c.exists(got.Name) || !system && (got.System || strings.HasPrefix(got.Name, "_")) {
			continue
		}
		info := c.describeCollection(got)
		addViewState(s, c, &info)
		out = append(out, info)
	}
	s.Declarations.describe(ctx, c, v, out)
	return out, c.settle(ctx, v)
}

// Count counts the documents of a collection, exactly.
func (s *Service) Count(ctx context.Context, c *Call, name string) (CollectionInfo, int64, error) {
	if err := c.open(name); err != nil {
		return CollectionInfo{}, 0, err
	}
	if err := s.awaitReadable(ctx, c, name); err != nil {
		return CollectionInfo{}, 0, err
	}
	if c.joined != nil {
		return s.countJoined(ctx, c, name)
	}
	if err := c.may(name, policy.Read); err != nil {
		return CollectionInfo{}, 0, err
	}
	v := c.Fabric.View()
	defer shut(v)
	got, ok := v.Collection(name)
	if !ok {
		return CollectionInfo{}, 0, Fail(CollectionNotFound, "%s", quote(name))
	}
	if err := refuseUnbuiltIn(v, c, name); err != nil {
		return CollectionInfo{}, 0, err
	}
	if c.isRestricted(name) || got.Stream != nil && c.deliveryFilter(name) != nil {
		n, err := s.countVisible(ctx, c, name)
		if err == nil && got.Derived && viewSchemasOf(c.Fabric).viewNumber(name) != got.Number { // it has counted in a later snapshot
			err = unbuiltViewError(name)
		}
		return c.describeCollection(got), n, err
	}
	n, err := v.Count(name)
	if err != nil {
		return CollectionInfo{}, 0, AsError(err)
	}
	return c.describeCollection(got), n, c.settle(ctx, v)
}

// checkNoReaders refuses to end a collection that a materialized query or a pipeline reads.
func checkNoReaders(f *fabric.Fabric, name string) error {
	if err := checkNoViewReads(f, name); err != nil {
		return err
	}
	if err := pipelinerunner.CheckStreamDrop(f, name); err != nil {
		return err
	}
	return pipelinerunner.CheckStreamDrop(f, rows.EventsOf(name))
}

// DropCollection removes a collection with everything in it.
func (s *Service) DropCollection(ctx context.Context, c *Call, name string) (CollectionInfo, error) {
	info, err := s.Collection(ctx, c, name)
	switch {
	case err != nil:
		return info, err
	case info.Materialized != "":
		return info, s.after(c, dropView(fabric.WithReserve(ctx), s, c, name))
	}
	if err := checkNoReaders(c.Fabric, name); err != nil {
		return info, err
	}
	if err = c.Fabric.SchemaUpdate(fabric.WithReserve(ctx), dropSparingStream(name)); err == nil {
		_ = SearchCatalog(s, c).Unlink(fabric.WithReserve(ctx), name) // readers skip a link that remains, and commitCreation removes it
	}
	return info, s.after(c, err)
}

// after ends a verb that changed something but has no receipt.
func (s *Service) after(c *Call, err error) error {
	if err != nil {
		return AsError(c.RedactError(err))
	}
	c.saw(c.Fabric.Seen())
	return nil
}

// PropertiesChange sets what is not nil. CRDT adds declarations; those that
// are there already may be repeated.
type PropertiesChange struct {
	WaitForSync, AllowAsync, Stream *bool
	Events                          *bool // publish each change to a stream, too
	ReadOnly                        *bool
	Metadata                        *value.Value
	Schema                          *value.Value // null takes it away
	Files                           *value.Value // null takes the limits away
	RestoreSchema                   bool         // see fabric.SchemaDeclaration
	Consistency                     *string      // "" takes it away
	Promises                        PromisesRequest
	CRDT                            value.Value
	Materialized                    *string // the query of a materialized one
	AcrossRegions                   *bool
	// What cannot change may be repeated as it is.
	TimeSeries, KeyOptions value.Value
	Type                   *int64
	Local, System          *bool
	Placement              *region.Placement
}

// same refuses to change what stays as the collection was made.
func (p *PropertiesChange) same(c *fabric.Collection) error {
	if err := sameSeries(c, p.TimeSeries); err != nil {
		return err
	}
	fail := func(name string, is any) error {
		return Fail(BadParameter, "%s is %v and cannot be changed: make another collection", name, is)
	}
	own, _ := p.KeyOptions.Get("allowUserKeys")
	declared, _ := infoOf(c).KeyOptions.Get("allowUserKeys")
	kind, _ := p.KeyOptions.Get("type")
	switch {
	case p.Type != nil && *p.Type != int64(c.Type):
		return fail("type", c.Type)
	case p.Placement != nil && !hasPlacement(c.Placement, p.Placement):
		return fail("placement", c.Placement.String())
	case p.Local != nil && *p.Local != c.Local:
		return fail("isLocal", c.Local)
	case p.System != nil && *p.System != c.System:
		return fail("isSystem", c.System)
	case !own.IsNull() && own.Bool() != declared.Bool():
		return fail("keyOptions.allowUserKeys", declared.Bool())
	case !kind.IsNull() && kind.Str() != c.Keys.Type:
		return fail("keyOptions.type", c.Keys.Type)
	}
	return nil
}

// addReadOnly adds the option readOnly to those that the change stores.
func (p *PropertiesChange) addReadOnly(coll *fabric.Collection, options map[string]string) error {
	switch {
	case p.ReadOnly == nil || *p.ReadOnly == coll.ReadOnly: // a caller that sends back what it has read must not undo a concurrent change
		return nil
	case !*p.ReadOnly:
		options[schema.ExtraReadOnly] = ""
		return nil
	case !coll.HoldsDocuments() || coll.System:
		return Fail(BadParameter, "readOnly: %s is a stream, a time series or a system collection; restrict its writers with roles", quote(coll.Name))
	}
	options[schema.ExtraReadOnly] = "true"
	return nil
}

// SetProperties changes a collection.
func (s *Service) SetProperties(ctx context.Context, c *Call, name string, p PropertiesChange) (CollectionInfo, error) {
	if err := c.open(name); err != nil {
		return CollectionInfo{}, err
	}
	v := c.Fabric.View()
	got, ok := v.Collection(name)
	shut(v)
	if !ok {
		return CollectionInfo{}, Fail(CollectionNotFound, "%s", quote(name))
	}
	if got.Derived || p.Materialized != nil || p.AcrossRegions != nil {
		return redefineView(ctx, s, c, got, &p)
	}
	if err := p.same(got); err != nil {
		return CollectionInfo{}, err
	}
	change := fabric.Properties{WaitForSync: p.WaitForSync, AllowAsync: p.AllowAsync, HasStream: p.Stream, Extra: map[string]string{}, Events: p.Events, WallMs: s.clock.WallMs()}
	if p.Events != nil && !*p.Events {
		if err := pipelinerunner.CheckStreamDrop(c.Fabric, rows.EventsOf(name)); err != nil {
			return CollectionInfo{}, err
		}
	}
	if err := cmp.Or(p.addReadOnly(got, change.Extra), addFileLimits(ctx, s, c, &got.CollectionSpec, p.Files, change.Extra)); err != nil {
		return CollectionInfo{}, err
	}
	if p.Metadata != nil {
		change.Extra[extraMetadata] = string(value.AppendJSON(nil, *p.Metadata))
		if err := applyCheckpoint(ctx, Regions{s, c}, got, *p.Metadata, change.Extra); err != nil {
			return CollectionInfo{}, err
		}
	}
	var err error
	if p.Schema != nil {
		if change.Extra[extraSchema], err = (fabric.SchemaDeclaration{Collection: &got.CollectionSpec, Schema: *p.Schema, Restore: p.RestoreSchema}).Check(c.Fabric); err != nil {
			return CollectionInfo{}, AsError(err)
		}
	}
	if p.Consistency != nil {
		if change.Extra[extraConsistency], err = parseDefaultLevel(*p.Consistency, got.Promises.Strong() || p.Promises.Strong != nil); err != nil {
			return CollectionInfo{}, err
		}
	}
	if change.CRDT, err = newDeclarations(got, p.CRDT); err != nil {
		return CollectionInfo{}, err
	}
	if change.Declaration, err = p.Promises.declare(c, name); err != nil {
		return CollectionInfo{}, err
	}
	if err := s.Declarations.Check(ctx, c, name, change); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	if err := changeset.Update(fenceCopy(ctx, c), c.Fabric, fabric.SetProperties(name, change)); err != nil {
		return CollectionInfo{}, AsError(err)
	}
	if change.Declaration != nil || len(change.CRDT) > 0 {
		_ = changeset.Then(ctx, func(ctx context.Context) error { s.Declarations.awaitActive(ctx, c, name); return nil })
	}
	return s.Collection(ctx, c, name)
}

// declarations takes {PATH: declaration} apart.
func declarations(v value.Value) (map[string]value.Value, error) {
	if v.Len() == 0 {
		return nil, nil
	}
	out := make(map[string]value.Value, v.Len())
	for _, m := range v.Members() {
		path, err := value.ParsePath(m.Name)
		if err != nil {
			return nil, Wrap(BadParameter, err)
		}
		if _, twice := out[path.String()]; twice {
			return nil, Fail(BadParameter, "crdt: %s is declared twice", quote(path.String()))
		}
		out[path.String()] = m.Value
	}
	return out, nil
}

// newDeclarations gives what is asked for besides the present, and refuses
// changes and removals.
func newDeclarations(c *fabric.Collection, asked value.Value) (map[string]value.Value, error) {
	all, err := declarations(asked)
	if err != nil {
		return nil, err
	}
	present, err := declarations(c.Declared.Value())
	if err != nil {
		return nil, err
	}
	for path, d := range all {
		old, there := present[path]
		switch {
		case d.IsNull():
			return nil, Fail(CRDTUnchangeable, "%s cannot be removed", quote(path))
		case there && !value.Equal(old, d):
			return nil, Fail(CRDTUnchangeable, "%s is declared as %s", quote(path), old)
		case there:
			delete(all, path)
		}
	}
	return all, nil
}

// Rename is refused: names are the identity that travels.
func (s *Service) Rename(ctx context.Context, c *Call, name string) error {
	if _, err := s.Collection(ctx, c, name); err != nil {
		return err
	}
	return Fail(RenameRefused, "%s", quote(name))
}
