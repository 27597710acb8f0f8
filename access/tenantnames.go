package access

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// reserveTenantName keeps two locations from creating tenants of the same name at once. It writes a document for the name to the
// system fabric, which all locations hold. Unlike ordinary documents, this one may be written by only one location at a time.
// The write is returned, so that the commit which creates the tenant can repeat it.
//
// Nothing is reserved while any location runs a release without single-writer documents, because the system collections that they
// need would damage that location's store.
func reserveTenantName(ctx context.Context, system *fabric.Fabric, name string, nowMs int64) ([]fabric.Write, error) {
	err := reserved.Ensure(ctx, system, namesCollection) // it waits briefly for locations whose version is unknown
	switch {
	case feature.Lacks(system.FeatureLevel(), feature.Promises): // Promises is the feature level that adds single-writer documents
		return nil, nil
	case fabric.CodeOf(err) == fabric.UpgradeNeeded:
		return nil, &fabric.Error{Code: fabric.PromisePending, Index: -1,
			Message: "the first tenant needs the versions of all locations, and one has not answered since this location started: try again when all are up"}
	case err != nil:
		return nil, err
	}
	reservation := []fabric.Write{fabric.NewWrite(fabric.Upsert, namesCollection, name, value.Object(field("at", value.Int(nowMs))))}
	_, err = system.Commit(ctx, fabric.Transaction{Writes: reservation})
	return reservation, err
}
