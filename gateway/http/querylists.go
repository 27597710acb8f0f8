package http

import (
	"context"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// queryListCalls returns the request's call, or with all=true one for each fabric in which the caller may do the operation.
func (q *request) queryListCalls() ([]*api.Call, error) {
	if all, err := q.query.flag("all", false); !all {
		return []*api.Call{&q.call}, err
	}
	return q.api.CallsInAllFabrics(q.ctx)
}

func (q *request) listQueries(list func(context.Context, *api.Call) []api.QueryInfo, describe func(*api.QueryInfo) value.Value) error {
	calls, err := q.queryListCalls()
	if err != nil {
		return err
	}
	var all []api.QueryInfo
	for _, c := range calls {
		all = append(all, list(q.ctx, c)...)
	}
	return q.plain(http.StatusOK, each(all, describe))
}

func (q *request) listRunningQueries() error {
	return q.listQueries(q.server.service.RunningQueries, runningQuery)
}

func (q *request) listSlowQueries() error {
	return q.listQueries(q.server.service.SlowQueries, func(i *api.QueryInfo) value.Value {
		return runningQuery(i).With("exitCode", value.Int(int64(i.Error))).With("warnings", value.Int(int64(i.Warnings)))
	})
}

func (q *request) clearSlowQueries() error {
	calls, err := q.queryListCalls()
	if err != nil {
		return err
	}
	for _, c := range calls {
		q.server.service.ClearSlowQueries(q.ctx, c)
	}
	return q.ok(http.StatusOK)
}
