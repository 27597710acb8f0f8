package http

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/deadline"
)

// byDefault is the context of a request whose caller has set no deadline.
func (q *request) byDefault(span time.Duration) (ctx context.Context, cancel context.CancelFunc) {
	if q.operation != nil && visitsCollection(q.operation.ID) {
		ctx, cancel = deadline.After(q.hr.Context(), q.server.clock, span)
	} else {
		ctx, cancel = context.WithTimeout(q.hr.Context(), span)
	}
	return api.FailFast(ctx), cancel
}

// visitsCollection says whether an operation may have to visit every document of a collection. That time does not count towards the
// default deadline, or the operation could never finish on a large collection.
func visitsCollection(id string) bool {
	switch id {
	case "truncateCollection", "truncateKeyValues", "importLines", "importRows", "createIndex", "createIndexOfType", "setCollectionProperties":
		return true
	}
	return false
}
