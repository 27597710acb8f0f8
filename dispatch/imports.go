package dispatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

// ImportWriter returns the function that writes the batches of an import to their regions, or nil if the import is not split. The
// timeout applies to each part, unless the client has set a deadline.
func ImportWriter(b *Backend, r *api.Request, timeout time.Duration) api.ImportWriter {
	if !r.Splits() {
		return nil
	}
	rows := b.Service.Scopes.Placed(r.Call, r.Target.Collection)
	if rows == nil {
		return nil
	}
	rows.DelegateWaitsToRegions()
	return (&splitImport{b, r, rows, timeout}).write
}

type splitImport struct {
	backend *Backend
	request *api.Request
	rows    *api.PlacedRows
	timeout time.Duration
}

// step returns the request whose parts run one command of the import. They need the rights of that command, so that an overwrite needs
// those of a truncation. The form of the key is released: a repeat after an upgrade must find it.
func (im *splitImport) step(a command.Address, batch int) *api.Request {
	e := *im.request.Envelope
	e.Deadline = cmp.Or(e.Deadline, im.timeout.String())
	if e.Idempotency != "" && batch > 0 {
		e.Idempotency = fmt.Sprintf("%x-%d", sha256.Sum256([]byte(e.Idempotency)), batch)
	}
	return &api.Request{Operation: operation.Find(a.Operation), Envelope: &e, Call: im.request.Call, Peer: im.request.Peer, Target: a.Target}
}

func (im *splitImport) write(ctx context.Context, r *api.ImportRequest, documents []value.Value) ([]api.Item, error) {
	if _, err := im.rows.Regions(); err != nil {
		return nil, err
	}
	if r.Overwrite {
		truncate := command.Truncate{Collection: r.Collection, InSteps: true} // the rows follow in later commits anyway
		result, err := truncate.Coordinate(ctx, im.rows, runnerOf[command.Truncate](im.backend, im.step(truncate.Address(), 0)))
		if err != nil {
			return nil, err
		}
		r.Warnings = append(r.Warnings, truncate.Warnings(result)...)
	}
	insert := insertOf(r, documents)
	parts, err := insert.Split(im.rows)
	if err != nil {
		return nil, err
	}
	runParts(ctx, im.backend, im.step(insert.Address(), r.Batch), parts)
	items, err := insert.Merge(im.rows, parts)
	if err != nil && r.Batch > 0 && api.AsError(err).Code == api.OutsideRegion {
		// Fail the rows, not the request: a client would retry that at another location, and repeat the earlier batches.
		return slices.Repeat([]api.Item{{Err: api.AsError(err)}}, len(documents)), nil
	}
	for i, item := range items {
		if r.OnDuplicate == "ignore" && item.Err != nil && item.Err.Code == api.DuplicateKey {
			items[i] = api.Item{}
		}
	}
	return items, err
}

func insertOf(r *api.ImportRequest, documents []value.Value) command.WriteMany {
	w := command.WriteMany{Op: command.Insert, Collection: r.Collection, Items: documents, Atomic: r.Complete, Options: api.DefaultWriteOptions()}
	switch {
	case r.OnDuplicate == "update":
		w.Options.Overwrite = api.OverwriteUpdate
	case r.OnDuplicate == "replace":
		w.Options.Overwrite = api.OverwriteReplace
	case r.OnDuplicate == "ignore" && r.Complete: // otherwise its error tells a skipped row from a new one
		w.Options.Overwrite = api.OverwriteIgnore
	}
	return w
}
