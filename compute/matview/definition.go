package matview

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A materialized query (a materialized view) keeps its result rows in a collection of the same name. Its definition reaches
// other locations with the replicated schema, as JSON in the free-form options (Extra) of one system collection. Setting an
// option to "" deletes it.

const (
	// Catalogue is the collection whose options define the materialized queries of a fabric. It has no documents.
	Catalogue = reserved.Materialized

	queryOption = "query/" // plus the name; the value is a Definition
	indexOption = "index/" // plus the name, a slash and the name of the index; the value is an IndexSpec
	// renamedOption, plus the former name of a query, has the name that a collision has given it.
	renamedOption = "renamed/"
	// readOption, plus an element of Definition.regionsRead, has the value 1. It outlives the query, as its rows do in logs and files.
	readOption = "read/"
)

// Definition is the replicated part of a materialized query.
type Definition struct {
	Query string `json:"query"`
	User  string `json:"user,omitempty"` // the user who defined it
	// Placement decides which locations may store each result row. It is nil if the rows are global; see LayoutOf.
	Placement *region.Placement `json:"placement,omitempty"`
	// AcrossRegions asks for one result over all regions, instead of one in each.
	AcrossRegions bool               `json:"acrossRegions,omitempty"`
	Indexes       []fabric.IndexSpec `json:"-"`
}

// fingerprint returns the text that is stored with a query's collection, to distinguish it from the collection of an earlier definition.
func (d *Definition) fingerprint() string {
	// Raising the version drops the rows of all materialized queries. Their incremental state is versioned separately, in its checkpoint.
	return string(value.AppendJSON(nil, value.Object(value.Member{Name: "query", Value: value.String(d.Query)}, value.Member{Name: "version", Value: value.Int(1)})))
}

// hasSameRows reports whether two definitions differ at most in their authors and indexes.
func (d *Definition) hasSameRows(other *Definition) bool {
	return d.Query == other.Query && d.AcrossRegions == other.AcrossRegions && d.placement() == other.placement()
}

// owns reports whether a collection was created for this definition.
func (d *Definition) owns(coll *fabric.Collection) bool {
	return coll.Extra[schema.ExtraMaterialized] == d.fingerprint() && coll.Extra[schema.ExtraPlacement] == d.placement()
}

// QueryOf returns the query whose rows a collection holds.
func QueryOf(coll *fabric.Collection) string {
	tag, err := value.Parse([]byte(coll.Extra[schema.ExtraMaterialized]), value.DefaultLimits)
	if err != nil {
		return ""
	}
	text, _ := tag.Get("query")
	return text.Str()
}

// Definitions lists the materialized queries of a fabric by name. It skips options that it cannot read, which a later version
// may have written.
func Definitions(f *fabric.Fabric) map[string]Definition {
	catalogue, ok := f.Collection(Catalogue)
	if !ok {
		return nil
	}
	out := map[string]Definition{}
	for option, text := range catalogue.Extra {
		name, ok := strings.CutPrefix(option, queryOption)
		d := Definition{}
		if ok && text != "" && json.Unmarshal([]byte(text), &d) == nil && d.Query != "" {
			out[name] = d
		}
	}
	for option, text := range catalogue.Extra {
		rest, ok := strings.CutPrefix(option, indexOption)
		name, _, _ := strings.Cut(rest, "/")
		d, defined := out[name]
		var x fabric.IndexSpec
		if ok && defined && text != "" && json.Unmarshal([]byte(text), &x) == nil {
			d.Indexes = append(d.Indexes, x)
			out[name] = d
		}
	}
	return out
}

// Define creates or changes a materialized query.
func Define(ctx context.Context, f *fabric.Fabric, name string, d Definition) error {
	if err := reserved.Ensure(ctx, f, reserved.Materialized); err != nil {
		return err
	}
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return setOptions(ctx, f, changeOptions(f, name, string(text), &d))
}

// Redefine changes a materialized query. It fails with CollectionNotFound if the query is not defined when the change commits, so
// that it cannot undo a drop that this location has applied.
func Redefine(ctx context.Context, f *fabric.Fabric, name string, d Definition) error {
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	options := changeOptions(f, name, string(text), &d)
	return changeset.Update(ctx, f, func(s *schema.Schema) ([]fabric.Write, error) {
		if catalogue, ok := s.Collection(Catalogue); !ok || catalogue.Extra[queryOption+name] == "" {
			return nil, &fabric.Error{Code: fabric.CollectionNotFound, Collection: name, Index: -1, Message: "the materialized query was dropped: create it again"}
		}
		return fabric.SetProperties(Catalogue, fabric.Properties{Extra: options})(s)
	})
}

// Drop drops a materialized query with its indexes.
func Drop(ctx context.Context, f *fabric.Fabric, name string) error {
	options := changeOptions(f, name, "", nil)
	if catalogue, ok := f.Collection(Catalogue); ok {
		for option, text := range catalogue.Extra {
			if text != "" && strings.HasPrefix(option, indexOption+name+"/") {
				options[option] = ""
			}
		}
	}
	return setOptions(ctx, f, options)
}

// CreateIndex builds an index of a collection. An index of a materialized query is then defined for all locations.
func CreateIndex(ctx context.Context, f *fabric.Fabric, collection string, spec fabric.IndexSpec) (x fabric.Index, created bool, err error) {
	if coll, ok := f.Collection(collection); !ok || !coll.Derived { // Derived marks the rows of a materialized query
		return f.CreateIndex(ctx, collection, spec)
	}
	// The index is built before it is defined. If the task that maintains the query applies an earlier change of the definitions
	// in between, it drops the index as undefined, so retry.
	const attempts = 5
	for range attempts {
		if x, created, err = f.CreateIndex(ctx, collection, spec); fabric.CodeOf(err) != fabric.IndexNotFound {
			break
		}
	}
	if err != nil {
		return x, false, err
	}
	return x, created, DefineIndex(ctx, f, collection, x.IndexSpec)
}

// DefineIndex defines an index of a materialized query for all locations.
func DefineIndex(ctx context.Context, f *fabric.Fabric, name string, x fabric.IndexSpec) error {
	text, err := json.Marshal(x)
	if err != nil {
		return err
	}
	return setOptions(ctx, f, map[string]string{indexOption + name + "/" + x.Name: string(text)})
}

// DropIndex drops an index of a materialized query at all locations.
func DropIndex(ctx context.Context, f *fabric.Fabric, name, index string) error {
	return setOptions(ctx, f, map[string]string{indexOption + name + "/" + index: ""})
}

func setOptions(ctx context.Context, f *fabric.Fabric, options map[string]string) error {
	return f.SchemaUpdate(ctx, fabric.SetProperties(Catalogue, fabric.Properties{Extra: options}))
}
