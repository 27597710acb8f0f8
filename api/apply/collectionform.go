package apply

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/searchcatalog"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// An application declares its collections in a definition, and a deployment changes the stored collections to match. To compare the two, this
// file converts both to a normal form: a definition.Collection with defaults omitted and one spelling for each setting. It also builds the API
// requests that create or update a collection.

// extraConsistency is the key in Collection.Extra under which package api stores the default consistency level of a collection.
const extraConsistency = "consistency"

// collectionOf converts a stored collection to normal form. It omits the indexes that edges and constraints create implicitly.
func collectionOf(coll *fabric.Collection) (definition.Collection, error) {
	out := definition.Collection{Local: coll.Local, Placement: placementOf(coll.Placement), CRDT: membersOf(coll.Declared.Value()), Events: coll.Events, Consistency: coll.Extra[extraConsistency],
		WaitForSync: coll.WaitForSync, AllowAsync: coll.AllowAsync, Stream: coll.HasStream, Expiration: coll.Expires, Blobs: coll.Extra[api.ExtraBlobs] != "",
		KeyOptions: definition.KeyOptions{Type: omitDefault(coll.Keys.Type, schema.TraditionalKeys), AllowUserKeys: nilIfTrue(!coll.GeneratesKeys)}}
	if coll.Keys.Type == schema.NumberedKeys {
		out.KeyOptions.Offset, out.KeyOptions.Increment = int64(coll.Keys.Offset), omitDefault(int64(coll.Keys.Increment), 1)
	}
	switch {
	case coll.Series != nil:
		out.Type, out.TimeSeries = definition.TimeSeries, coll.Series.Value()
	case coll.Type == fabric.EdgeCollection:
		out.Type = definition.Edge
	case coll.Model == api.ModelKV:
		out.Type = definition.KeyValue
	}
	var specs []fabric.IndexSpec
	for _, x := range coll.Indexes {
		if x.Type != schema.Edge && x.Type != schema.Tokens && !x.Reference && !searchcatalog.IsLink(x.Name) && x.Name != schema.UniqueName(x.Fields) {
			specs = append(specs, x.IndexSpec)
		}
	}
	out.Indexes = indexesOf(specs)
	setPromises(&out, coll.Promises)
	var err error
	if out.Files, err = fileLimitsOf(string(value.AppendJSON(nil, api.FilesProperty(coll)))); err != nil {
		return out, err
	}
	out.Schema, err = shortSchema(coll.Extra[schema.ExtraSchema])
	return out, err
}

func fileLimitsOf(stored string) (limits definition.FileLimits, err error) {
	err = json.Unmarshal([]byte(cmp.Or(stored, "{}")), &limits)
	return limits, err
}

func normalizeCollection(c definition.Collection, analyzers search.Analyzers) (definition.Collection, error) {
	if !c.TimeSeries.IsNull() || c.Type == definition.TimeSeries {
		declared, err := fabric.ParseSeries(c.TimeSeries)
		if err != nil {
			return c, withPath(api.AsError(err), "timeseries")
		}
		if c.Type, c.TimeSeries = cmp.Or(c.Type, definition.TimeSeries), declared.Value(); c.Type != definition.TimeSeries {
			return c, withPath(errors.New("the member timeseries needs the type timeseries"), "type")
		}
	}
	c.Type, c.Consistency = omitDefault(c.Type, definition.Document), strings.TrimSpace(c.Consistency)
	keys := &c.KeyOptions
	keys.Type, keys.AllowUserKeys, keys.Increment = omitDefault(keys.Type, schema.TraditionalKeys), nilIfTrue(trueIfNil(keys.AllowUserKeys)), omitDefault(keys.Increment, 1)
	if keys.Type != schema.NumberedKeys && (keys.Offset != 0 || keys.Increment != 0) {
		return c, withPath(errors.New("offset and increment need the type autoincrement"), "keyOptions")
	}
	text, err := fabric.ParseSchema(longSchema(c.Schema))
	if err == nil {
		c.Schema, err = shortSchema(text)
	}
	if err != nil {
		return c, withPath(api.AsError(err), "schema")
	}
	if text, err = api.ParseFileLimits(valueOf(c.Files)); err == nil {
		c.Files, err = fileLimitsOf(text)
	}
	if err != nil {
		return c, withPath(api.AsError(err), "files")
	}
	promises, err := promisesOf(c)
	if err != nil {
		return c, err
	}
	if setPromises(&c, promises); promises.Strong() {
		c.Consistency = omitDefault(c.Consistency, "strong")
	}
	c.CRDT, err = normalizeCRDT(c.CRDT)
	err = cmp.Or(err, normalizeIndexes(c.Indexes, analyzers), expandShorthand(&c, analyzers), checkPlacement(c.Placement))
	return c, err
}

func normalizeCRDT(declared map[string]value.Value) (map[string]value.Value, error) {
	out := map[string]value.Value{}
	for _, field := range sortedKeys(declared) {
		path, err := value.ParsePath(field)
		if err != nil {
			return nil, withPath(err, "crdt", field)
		}
		d, err := crdt.ParseDeclaration(path, declared[field])
		if err != nil || hasKey(out, path.String()) {
			return nil, withPath(cmp.Or(err, errors.New("the field is declared twice")), "crdt", field)
		}
		out[path.String()] = d.Value()
	}
	return out, nil
}

// longSchema returns a schema in the form {rule, level, message} that package api takes.
func longSchema(s value.Value) value.Value {
	_, hasRule := s.Get("rule")
	if _, hasLevel := s.Get("level"); hasRule || hasLevel || s.Len() == 0 {
		return s
	}
	return value.Object(value.Member{Name: "rule", Value: s})
}

// shortSchema returns the normal form of a stored schema: the bare JSON Schema if all other settings have their defaults.
func shortSchema(text string) (value.Value, error) {
	if text == "" {
		return value.Null(), nil
	}
	s, err := value.Parse([]byte(text), value.DefaultLimits)
	for name, byDefault := range map[string]string{"type": "json", "level": "strict", "message": ""} {
		if v, _ := s.Get(name); v.Str() == byDefault {
			s = s.Without(name)
		}
	}
	if rule, _ := s.Get("rule"); value.Equal(longSchema(rule), s) {
		return rule, err
	}
	return s, err
}

// promisesOf parses the constraints of a collection, which package schema calls promises. They come from c.Invariants (unique keys, foreign
// keys and the like) and from c.Strong. In a strong collection, only one location at a time may write each document. Promises.Home is the rule
// that picks that location, and is empty for other collections.
func promisesOf(c definition.Collection) (schema.Promises, error) {
	promises, err := schema.ParseInvariants(valueOf(c.Invariants))
	if err != nil {
		return promises, withPath(err, "invariants")
	}
	for _, field := range sortedKeys(c.Invariants.Reference) {
		for _, m := range c.Invariants.Reference[field].Members() {
			if m.Name != "collection" && m.Name != "onConflict" {
				return promises, withPath(fmt.Errorf("unknown member %q; want collection or onConflict", m.Name), "invariants", "reference", field, m.Name)
			}
		}
	}
	if promises.AcrossRegions && len(promises.Unique) == 0 {
		return promises, withPath(schema.ErrNoUniqueKeys, "invariants", schema.AcrossRegions)
	}
	// Validate the constraints as written, because normalizing could hide a mistake.
	if _, err := schema.Declare(nil, new(valueOf(c.Invariants))); err != nil {
		return promises, withPath(err, "invariants")
	}
	promises.Home, err = schema.ParseStrong(c.Strong)
	return promises, withPath(err, "strong")
}

// normalPromises is promisesOf for a collection in normal form, for which that cannot fail.
func normalPromises(c definition.Collection) schema.Promises {
	promises, _ := promisesOf(c)
	return promises
}

// setPromises writes constraints into a declaration, in normal form.
func setPromises(c *definition.Collection, p schema.Promises) {
	c.Strong, c.WaitForSync = value.Null(), c.WaitForSync && !p.RequiresSync()
	if p.Strong() {
		c.Strong = p.StrongValue()
	}
	c.Invariants = definition.Invariants{Unique: slices.SortedFunc(slices.Values(p.Unique), slices.Compare), Check: sortedSet(p.Check), Increasing: sortedSet(p.Increasing)}
	c.Invariants.AcrossRegions = p.AcrossRegions && len(p.Unique) > 0
	if references, ok := p.Invariants().Get(schema.ReferenceKind); ok {
		c.Invariants.Reference = membersOf(references)
	}
}

// promisesRequest returns a request that replaces all constraints. It lists every kind, because omitted kinds would stay unchanged.
func promisesRequest(c definition.Collection) api.PromisesRequest {
	kinds := map[string]value.Value{schema.Unique: {}, schema.Check: {}, schema.ReferenceKind: {}, schema.Increasing: {}, schema.AcrossRegions: {}}
	maps.Copy(kinds, membersOf(valueOf(c.Invariants)))
	return api.PromisesRequest{Strong: &c.Strong, Invariants: new(objectOf(kinds))}
}

func collectionRequest(name string, c definition.Collection) api.CollectionRequest {
	r := api.CollectionRequest{Name: name, Local: c.Local, Placement: placementRequest(c.Placement), WaitForSync: c.WaitForSync, AllowAsync: c.AllowAsync, Stream: c.Stream, Expires: c.Expiration,
		CRDT: objectOf(c.CRDT), TimeSeries: c.TimeSeries, Schema: longSchema(c.Schema), Consistency: c.Consistency, Promises: promisesRequest(c), Events: c.Events,
		Files: valueOf(c.Files), Blobs: c.Blobs}
	if c.KeyOptions != (definition.KeyOptions{}) {
		r.KeyOptions = valueOf(c.KeyOptions)
	}
	switch c.Type {
	case definition.Edge:
		r.Type = uint8(fabric.EdgeCollection)
	case definition.KeyValue:
		r.Model = api.ModelKV
	}
	return r
}

func propertiesChange(from, to definition.Collection) api.PropertiesChange {
	promises := normalPromises(to)
	change := api.PropertiesChange{WaitForSync: new(to.WaitForSync || promises.RequiresSync()), AllowAsync: &to.AllowAsync, Stream: &to.Stream,
		Events: &to.Events, Schema: new(longSchema(to.Schema)), Consistency: &to.Consistency, CRDT: objectOf(to.CRDT)}
	if !equalJSON(from.Strong, to.Strong) || !equalJSON(from.Invariants, to.Invariants) {
		change.Promises = promisesRequest(to)
	}
	if !equalJSON(from.Files, to.Files) {
		change.Files = new(valueOf(to.Files))
	}
	return change
}
