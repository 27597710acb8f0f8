package access

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// reserveTenantName keeps two locations from creating tenants of the same name at once. It writes a document for the name to the
// system fabric, which all locations hold. Unlike ordinary documents, this one may be written by only one location at a time.
// The write is returned, so that the commit which creates the tenant can repeat it.
func reserveTenantName(ctx context.Context, system *fabric.Fabric, name string, nowMs int64) ([]fabric.Write, error) {
	if err := reserved.Ensure(ctx, system, namesCollection); err != nil {
		return nil, err
	}
	reservation := []fabric.Write{fabric.NewWrite(fabric.Upsert, namesCollection, name, value.Object(field("at", value.Int(nowMs))))}
	_, err := system.Commit(ctx, fabric.Transaction{Writes: reservation})
	return reservation, err
}
