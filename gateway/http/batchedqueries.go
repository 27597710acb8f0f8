package http

import (
	"math"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/batched"
	"github.com/selvedge-db/selvedge/value"
)

// runBatchedQuery has a route of its own, because an older location would ignore an option of /cursor, and run the whole query at each repeat.
func (q *request) runBatchedQuery() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	r := api.BatchedRequest{ID: f.text("id"), Text: f.text("query"), Bind: f.sub("bindVars"), FailOnWarning: f.flag("failOnWarning", false),
		BatchSize: int(f.integer("batchSize", 0, 1, batched.MaxSize)), MaxDocuments: f.integer("maxDocuments", 0, 1, math.MaxInt64)}
	cancel := f.flag("cancel", false)
	for _, m := range body.Members() {
		switch m.Name {
		case "id", "query", "bindVars", "failOnWarning", "batchSize", "maxDocuments", "cancel":
		default:
			f.fail("a batched query has no option %s", quote(m.Name))
		}
	}
	if f.err != nil {
		return f.err
	}
	var reply api.BatchedReply
	if queries := (api.BatchedQueries{Service: q.server.service, Call: &q.call}); cancel {
		reply, err = queries.Cancel(q.ctx, r.ID)
	} else {
		reply, err = queries.Run(q.ctx, &r)
	}
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("id", r.ID), str("state", reply.State), member("scanned", value.Int(reply.Scanned)), member("total", value.Int(reply.Total)),
		member("writesExecuted", value.Int(reply.Written)), member("writesIgnored", value.Int(reply.Ignored)), member("warnings", warnings(reply.Warnings)))
}
