package apply

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/invariant"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// An apply makes a fabric match a declarative definition, as kubectl apply does. This file has the form in which the two are compared.

// The kinds of objects. They are stored, and appear in replies.
const (
	kindEdition      = "edition"
	kindFailover     = "failover"
	kindRegion       = "region"
	kindCollection   = "collection"
	kindIndex        = "index"
	kindGraph        = "graph"
	kindView         = "view"
	kindAnalyzer     = "analyzer"
	kindStream       = "stream"
	kindSubscription = "subscription"
	kindRole         = "role"
	kindQuery        = "query"
	kindMaterialized = "materialized"
	kindFunction     = "function"
	kindPipeline     = "pipeline"
	kindIssuer       = "issuer"
	kindSecret       = "secret"
	kindLimits       = "limits"
	kindFiles        = "files"
	kindMigration    = "migration"
	kindSeed         = "seed"
)

// The names of the objects that a fabric has only one of.
const (
	limitsName = "subjects"
	filesName  = "public"
)

// contents holds the objects of a fabric (collections, roles, functions, ...), either as declared or as read from it. It is in
// normal form: defaults are left out, and equal objects have equal JSON.
type contents struct {
	definition.Definition
	Digests map[string]string `json:"digests,omitempty"` // hashes of the static files; Files is set only in declared contents

	modules         sharedModules
	autoCreated     map[string]bool   // collections and streams that the database creates for other objects
	pipelineTargets map[string]bool   // collections and streams that pipelines name, and create if they are missing
	plainNames      map[string]string // the names that spellStreamsAs has replaced, by their replacements
}

func object(kind, name string) definition.Object { return definition.Object{Kind: kind, Name: name} }

func compareObjects(a, b definition.Object) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
}

// objects names everything in the contents.
func (c *contents) objects() map[definition.Object]bool {
	out := map[definition.Object]bool{}
	for kind, list := range map[string][]string{kindRegion: sortedKeys(c.Regions), kindCollection: sortedKeys(c.Collections), kindGraph: sortedKeys(c.Graphs), kindStream: sortedKeys(c.Streams),
		kindRole: sortedKeys(c.Roles), kindQuery: sortedKeys(c.Queries), kindMaterialized: sortedKeys(c.Materialized), kindFunction: sortedKeys(c.Functions),
		kindView: sortedKeys(c.Views), kindAnalyzer: sortedKeys(c.Analyzers),
		kindPipeline: sortedKeys(c.Pipelines), kindIssuer: sortedKeys(c.Issuers), kindSecret: c.Secrets, kindLimits: sortedKeys(c.limits()), kindFiles: sortedKeys(c.files())} {
		for _, name := range list {
			out[object(kind, name)] = true
		}
	}
	for _, name := range slices.Concat(sortedKeys(c.Collections), sortedKeys(c.Materialized)) {
		for _, x := range slices.Concat(c.Collections[name].Indexes, c.Materialized[name].Indexes) {
			out[indexObject(name, x)] = true
		}
	}
	for parent, s := range c.Streams {
		for name := range s.Subscriptions {
			out[object(kindSubscription, parent+"/"+name)] = true
		}
	}
	return out
}

// limits presents the rate limits of end users as a kind with at most one object.
func (c *contents) limits() map[string]definition.Limits {
	if c.SubjectLimits == (definition.Limits{}) {
		return nil
	}
	return map[string]definition.Limits{limitsName: c.SubjectLimits}
}

// files presents the static files as a kind with at most one object.
func (c *contents) files() map[string]map[string]string {
	if len(c.Digests)+len(c.Site.Handlers) == 0 {
		return nil
	}
	return map[string]map[string]string{filesName: withSiteOptions(c.Digests, c.Site)}
}

// kindOf returns the kind of the collection, stream or materialized query with a name, or "". A collection precedes a stream.
func (c *contents) kindOf(name string) string {
	switch {
	case hasKey(c.Collections, name):
		return kindCollection
	case hasKey(c.Streams, name):
		return kindStream
	case hasKey(c.Materialized, name):
		return kindMaterialized
	}
	return ""
}

// withCodeDigests returns a copy without data and with hashes in place of code, which is enough to detect later changes to the fabric.
func (c *contents) withCodeDigests() *contents {
	out := *c
	out.Seed, out.Migrations, out.Files, out.Functions = nil, nil, nil, maps.Clone(c.Functions)
	for name, f := range out.Functions {
		f.Code, f.SourceMap = digest([]byte(f.Code)), function.DigestMap(f.SourceMap)
		out.Functions[name] = f
	}
	return &out
}

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

func digestsOf(files site.Manifest) map[string]string {
	out := make(map[string]string, len(files))
	for path, f := range files {
		out[path] = f.SHA256
	}
	return out
}

// isEventStream reports whether a name is that of the stream of a collection's changes.
func isEventStream(name string) bool {
	_, ok := rows.PublisherOf(name)
	return ok
}

func encode(v any) []byte {
	text, err := json.Marshal(v)
	invariant.Check(err == nil, "encoding a definition: %v", err)
	return text
}

// valueOf returns a part of a definition as a JSON value.
func valueOf(v any) value.Value {
	const maxDepth = 10_000 // the limit of encoding/json; the parts have already passed the limits of requests
	text := encode(v)
	out, err := value.Parse(text, value.Limits{Bytes: len(text), Members: len(text), Depth: maxDepth})
	invariant.Check(err == nil, "parsing a definition: %v", err)
	return out
}

// convert copies between two types with the same JSON form.
func convert[T any](from any) (to T, err error) {
	err = json.Unmarshal(encode(from), &to)
	return to, err
}

func equalJSON[T any](a, b T) bool { return bytes.Equal(encode(a), encode(b)) }

func membersOf(v value.Value) map[string]value.Value {
	out := make(map[string]value.Value, v.Len())
	for _, m := range v.Members() {
		out[m.Name] = m.Value
	}
	return out
}

func objectOf(members map[string]value.Value) value.Value {
	out := make([]value.Member, 0, len(members))
	for name, v := range members {
		out = append(out, value.Member{Name: name, Value: v})
	}
	return value.Object(out...)
}

func sortedKeys[T any](m map[string]T) []string { return slices.Sorted(maps.Keys(m)) }

func hasKey[T any](m map[string]T, name string) bool {
	_, ok := m[name]
	return ok
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

func setOf[T comparable](list []T) map[T]bool {
	out := make(map[T]bool, len(list))
	for _, item := range list {
		out[item] = true
	}
	return out
}

// orEmpty keeps a nil list from becoming null in a reply.
func orEmpty[T any](list []T) []T { return append([]T{}, list...) }

// omitDefault returns the zero value in place of a default.
func omitDefault[T comparable](v, byDefault T) (zero T) {
	if v == byDefault {
		return zero
	}
	return v
}

// trueIfNil reads an option that is true by default, and nilIfTrue gives it its normal form.
func trueIfNil(flag *bool) bool { return flag == nil || *flag }

func nilIfTrue(on bool) *bool {
	if on {
		return nil
	}
	return new(false)
}

// isTrue reads an option that is false in the first edition, and nilIfFalse gives it its normal form.
func isTrue(flag *bool) bool { return flag != nil && *flag }

func nilIfFalse(on bool) *bool {
	if on {
		return new(true)
	}
	return nil
}
