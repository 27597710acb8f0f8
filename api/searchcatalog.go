package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/searchcatalog"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// SearchCatalog returns the verbs for search views and analyzers.
func SearchCatalog(s *Service, c *Call) *searchcatalog.Catalog {
	return searchcatalog.New(searchcatalog.Config{
		Fabric: c.Fabric, FabricName: c.FabricName, Location: s.Scopes.location, Rights: c.Rights,
		Lock: func(ctx context.Context) (func(), error) {
			return s.Compute.DeployLocks.Lock(ctx, &c.work, c.Fabric, "search catalog", "")
		},
		Build: func(ctx context.Context, collection string, spec fabric.IndexSpec) error {
			_, err := buildIndex(ctx, s, c, collection, spec)
			return err
		},
		CheckName:   func(kind, name string) error { return checkName(kind, name, false) },
		CheckUnread: func(view string) error { return checkNoViewReads(c.Fabric, view) },
		IsLocation:  func(name string) bool { return knownLocations(s.planet, []string{name}) == nil },
		Observe:     func() { c.saw(c.Fabric.Seen()) },
	})
}

// buildIndex creates an index unless it exists, and waits for its build here and in all reachable regions.
func buildIndex(ctx context.Context, s *Service, c *Call, collection string, spec fabric.IndexSpec) (IndexInfo, error) {
	if searchcatalog.HasLanguage(spec) { // 0.4.0 could not build the index
		if err := c.Fabric.Require(ctx, feature.Repairs); err != nil {
			return IndexInfo{}, AsError(err)
		}
	}
	x, isNew, err := matview.CreateIndex(fenceCopy(ctx, c), c.Fabric, collection, spec)
	if err := s.after(c, err); err != nil {
		return IndexInfo{}, err
	}
	out := indexInfo(collection, &x)
	out.IsNew = isNew
	s.Declarations.awaitIndex(ctx, c, collection, &out)
	return out, nil
}

// searchEnabled reports whether a collection is linked by the view that searchcatalog.Catalog.SetSearch manages.
func searchEnabled(f *fabric.Fabric, coll *fabric.Collection) bool {
	if f = parentOf(f); f == nil || !slices.ContainsFunc(coll.Indexes, func(x fabric.Index) bool { return searchcatalog.IsLink(x.Name) }) {
		return false
	}
	v := f.View()
	defer shut(v)
	_, found, _ := v.Get(reserved.Views, searchcatalog.CollectionViewPrefix+coll.Name) // the description is of use without it
	return found
}
