package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/searchcatalog"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// IndexRequest is what an index is made of. ExpireAfter is in seconds, MinLength in code points.
type IndexRequest struct {
	Name, Type                  string
	Fields                      []string
	Unique, Sparse, Deduplicate bool
	ExpireAfter                 int64 // ttl
	GeoJSON                     bool  // geo
	MinLength                   int64 // fulltext; 0 for 2
	// Options define an inverted or vector index, including its fields; see searchcatalog.ParseIndex.
	Options value.Value
}

// IndexInfo describes an index. ID is "collection/number".
type IndexInfo struct {
	IndexRequest
	ID    string
	IsNew bool
	Cells fabric.Cells // geo
	// Selectivity estimates how many different values there are for each document, at most 1; 0 when it is not known.
	Selectivity float64
	// Building is set until the documents from before the index are in it; Progress is how many of them are, in percent.
	Building bool
	Progress float64
}

// indexesOf lists the indexes of a collection, the primary one first.
func indexesOf(c *fabric.Collection) []IndexInfo {
	out := make([]IndexInfo, 0, len(c.Indexes)+1)
	out = append(out, IndexInfo{ID: c.Name + "/0", IndexRequest: IndexRequest{Name: "primary", Type: "primary", Fields: []string{"_key"}, Unique: true}})
	for i := range c.Indexes {
		if c.Indexes[i].Type == schema.Tokens || searchcatalog.IsLink(c.Indexes[i].Name) {
			continue
		}
		x := indexInfo(c.Name, &c.Indexes[i])
		x.Building = x.Building || c.DefinitionOnly()
		out = append(out, x)
	}
	return out
}

func indexInfo(collection string, x *fabric.Index) IndexInfo {
	var options value.Value
	if x.Inverted != nil {
		options = x.Inverted.Properties()
	} else if x.Vector != nil {
		options = x.Vector.Properties()
	}
	return IndexInfo{ID: collection + "/" + x.ID, Cells: x.Cells(), Building: !x.Ready, IndexRequest: IndexRequest{Name: x.Name, Type: x.Type, Fields: x.Fields,
		Unique: x.Unique, Sparse: x.Sparse, Deduplicate: x.Deduplicate, ExpireAfter: x.ExpireAfter, GeoJSON: x.GeoJSON, MinLength: x.MinLength, Options: options}}
}

// Indexes lists the indexes of a collection.
func (s *Service) Indexes(ctx context.Context, c *Call, collection string) ([]IndexInfo, error) {
	info, err := s.Collection(ctx, c, collection)
	if err == nil {
		err = s.estimate(ctx, c, collection, info.Indexes)
	}
	return info.Indexes, err
}

// estimate fills in the selectivity of indexes that order values, and how far those are that are being built.
func (s *Service) estimate(ctx context.Context, c *Call, collection string, indexes []IndexInfo) error {
	if coll, ok := c.Fabric.Collection(collection); ok && coll.DefinitionOnly() {
		return nil // these figures derive from rows, so they stay in the regions
	}
	snapshot, err := s.states.of(c).store.Snapshot(ctx)
	if err != nil {
		return AsError(err)
	}
	defer func() { _ = snapshot.Close() }() // it was only read
	of, ok := snapshot.Collection(collection)
	if !ok || of.Placement != nil && c.Fabric.Scope.Region == "" { // only its regions have figures
		return nil
	}
	count, err := snapshot.Count(of)
	for i := 0; i < len(indexes) && err == nil; i++ {
		if indexes[i].Type == "primary" {
			indexes[i].Selectivity = 1
		} else if indexes[i].Building {
			indexes[i].Progress = progress(c, collection, indexes[i].Name, count)
		} else if x := orderedIndex(of, indexes[i].Name); x != nil {
			indexes[i].Selectivity, err = selectivity(snapshot, of, x, float64(count))
		}
	}
	if err != nil {
		return AsError(err)
	}
	return nil
}

// progress is how far an index is, in percent of the documents that there are now.
func progress(c *Call, collection, name string, documents int64) float64 {
	in, ok := c.Fabric.Collection(collection)
	if !ok {
		return 0
	}
	x, ok := in.IndexNamed(name)
	if !ok || documents == 0 || x.Ready {
		return 100
	}
	return min(100, 100*float64(c.Fabric.Filled(&x))/float64(documents))
}

// orderedIndex finds an index that can be used and that orders values.
func orderedIndex(of *rows.Collection, name string) *rows.Index {
	for _, x := range of.Indexes {
		if x.Name == name && x.Type != rows.Geo && x.Type != rows.Fulltext && x.Inverted == nil && x.Vector == nil {
			return x
		}
	}
	return nil
}

func selectivity(snapshot rows.Snapshot, of *rows.Collection, x *rows.Index, count float64) (float64, error) {
	if count == 0 {
		return 1, nil
	}
	different, err := snapshot.Distinct(of, x)
	if err != nil || len(different) == 0 {
		return 0, err
	}
	return min(1, different[len(different)-1]/count), nil
}

// Index finds an index by name, number or id.
func (s *Service) Index(ctx context.Context, c *Call, collection, name string) (IndexInfo, error) {
	all, err := s.Indexes(ctx, c, collection)
	if err != nil {
		return IndexInfo{}, err
	}
	for _, x := range all {
		if x.Name == name || x.ID == name || x.ID == collection+"/"+name {
			return x, nil
		}
	}
	return IndexInfo{}, Fail(IndexNotFound, "%s in %s", quote(name), quote(collection))
}

// CreateIndex makes an index; one that exists in the same form is answered
// with IsNew false.
func (s *Service) CreateIndex(ctx context.Context, c *Call, collection string, r IndexRequest) (IndexInfo, error) {
	info, err := s.Collection(ctx, c, collection)
	if err != nil {
		return IndexInfo{}, err
	}
	spec := fabric.IndexSpec{Name: r.Name, Type: r.Type, Fields: r.Fields, Unique: r.Unique,
		Sparse: r.Sparse, Deduplicate: r.Deduplicate, ExpireAfter: r.ExpireAfter, GeoJSON: r.GeoJSON, MinLength: r.MinLength}
	if spec.IsSearch() {
		spec, err = r.searchSpec(SearchCatalog(s, c).Resolver(ctx))
	} else {
		err = checkIndex(&info, &r)
	}
	if err != nil {
		return IndexInfo{}, err
	}
	out, err := buildIndex(ctx, s, c, collection, spec)
	if err != nil {
		return IndexInfo{}, err
	}
	one := []IndexInfo{out}
	err = s.estimate(ctx, c, collection, one)
	return one[0], err
}

// searchSpec checks the request for an inverted or vector index.
func (r *IndexRequest) searchSpec(analyzers search.Analyzers) (fabric.IndexSpec, error) {
	if r.Unique {
		return fabric.IndexSpec{}, Fail(BadParameter, "an inverted or vector index cannot be unique")
	}
	spec, err := searchcatalog.ParseIndex(r.Type, r.Options, analyzers)
	if spec.Name = r.Name; err == nil && r.Name != "" {
		err = checkName("index", r.Name, false)
	}
	return spec, err
}

// checkIndex refuses what is not built and what cannot be.
func checkIndex(c *CollectionInfo, r *IndexRequest) error {
	most := map[string]int{"persistent": 32, "hash": 32, "skiplist": 32, "ttl": 32, "geo": 2, "fulltext": 1}[r.Type]
	switch {
	case r.Type == "":
		return Fail(BadParameter, "type is missing: want persistent, hash, skiplist, ttl, geo, fulltext, inverted or vector")
	case most == 0:
		return Fail(BadParameter, "type %s: want persistent, hash, skiplist, ttl, geo, fulltext, inverted or vector", quote(r.Type))
	case len(r.Fields) > most && most < 32:
		return Fail(BadParameter, "a %s index has at most %d fields, this one has %d", r.Type, most, len(r.Fields))
	}
	if len(r.Fields) == 0 || len(r.Fields) > 32 {
		return Fail(BadParameter, "fields has %d names: want 1 to 32", len(r.Fields))
	}
	seen := make(map[string]bool, len(r.Fields))
	for _, f := range r.Fields {
		if f == "" || f == "_id" || len(f) > 512 || seen[f] {
			return Fail(BadParameter, "fields: %s cannot be indexed here (empty, _id, too long or twice)", quote(f))
		}
		seen[f] = true
	}
	if r.Type == "ttl" {
		if len(r.Fields) != 1 {
			return Fail(BadParameter, "a ttl index has exactly one field")
		}
		if r.ExpireAfter < 0 || r.ExpireAfter > 1<<40 {
			return Fail(BadParameter, "expireAfter %d: want seconds, zero or more", r.ExpireAfter)
		}
		for _, x := range c.Indexes {
			if x.Type == "ttl" && x.ExpireAfter != r.ExpireAfter && slices.Equal(x.Fields, r.Fields) {
				return Fail(BadParameter, "%s expires documents by %s already, %d seconds after it: drop that index first",
					quote(x.Name), quote(r.Fields[0]), x.ExpireAfter)
			}
		}
	}
	if most < 32 && r.Unique {
		return Fail(BadParameter, "a %s index cannot be unique", r.Type)
	}
	if r.MinLength > 40 {
		return Fail(BadParameter, "minLength %d: no word of a fulltext index is longer than 40", r.MinLength)
	}
	if r.Unique && !c.Local {
		return Fail(UniqueNeedsLocal, "%s", quote(c.Name))
	}
	if c.Materialized != "" && r.Type == "ttl" {
		return Fail(BadParameter, "the rows of a materialized query go when the documents go that they come from: create the ttl index on their collection")
	}
	if r.Name != "" {
		return checkName("index", r.Name, false)
	}
	return nil
}

// DropIndex removes an index.
func (s *Service) DropIndex(ctx context.Context, c *Call, collection, name string) (IndexInfo, error) {
	x, err := s.Index(ctx, c, collection, name)
	if err != nil {
		return x, err
	}
	if x.Type == "primary" || x.Type == "edge" {
		return x, Fail(Forbidden, "the %s index cannot be removed", x.Type)
	}
	drop := func() error { return dropIndex(ctx, c, collection, x.Name) }
	if x.Type == schema.Inverted {
		return x, s.after(c, SearchCatalog(s, c).UnlessAliased(ctx, collection, x.Name, drop))
	}
	return x, s.after(c, drop())
}

func dropIndex(ctx context.Context, c *Call, collection, name string) error {
	if in, ok := c.Fabric.Collection(collection); ok && in.Derived {
		if err := matview.DropIndex(ctx, c.Fabric, collection, name); err != nil {
			return err
		}
	}
	if _, err := c.Fabric.DropIndex(fenceCopy(ctx, c), collection, name); fabric.CodeOf(err) != fabric.IndexNotFound {
		return err
	}
	return nil
}
