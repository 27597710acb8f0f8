package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) nextBatchOfWorker() error { return q.batchAfter(q.path.at(2), "") }

// decodeSave reads a query to be saved; what stands below query may also stand at the top.
func decodeSave(body value.Value) (api.SaveRequest, *fields) {
	f := object(body)
	if inner := f.sub("query"); !inner.IsNull() {
		f = &fields{of: inner}
	}
	r := api.SaveRequest{Name: f.text("name"), Text: f.text("value"), Type: f.text("type"), Parameter: f.sub("parameter")}
	return r, f
}

// worker describes a query worker.
func (q *request) worker(w *api.QueryWorker) value.Value {
	out := []value.Member{str("_key", w.Name), str("name", w.Name), str("value", w.Text), str("type", "c8ql"), str("userid", q.call.Tenant+"."+w.User),
		str("tenant", q.call.Tenant), str("fabric", q.call.Tenant+"."+q.call.FabricName)}
	if w.Parameter.Len() > 0 {
		out = append(out, member("parameter", w.Parameter))
	}
	return value.Object(out...)
}

func (q *request) saveWorker() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r, f := decodeSave(body)
	if f.err != nil {
		return f.err
	}
	w, err := q.server.service.SaveQuery(q.ctx, &q.call, &r)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, q.worker(&w))
}

func (q *request) listWorkers() error {
	list, err := q.server.service.SavedQueries(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(list, q.worker))
}

func (q *request) getWorker() error {
	w, err := q.server.service.SavedQuery(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, q.worker(&w))
}

func (q *request) updateWorker() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r, f := decodeSave(body)
	text, change := f.textOr("value"), (*value.Value)(nil)
	if _, ok := f.find("parameter", value.KindObject); ok {
		change = &r.Parameter
	}
	if f.err == nil && text == nil && change == nil {
		f.fail("query has neither value nor parameter")
	}
	if f.err != nil {
		return f.err
	}
	w, err := q.server.service.ChangeQuery(q.ctx, &q.call, q.path.at(1), r.Type, text, change)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, q.worker(&w))
}

func (q *request) removeWorker() error {
	if err := q.server.service.RemoveQuery(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Array())
}

// runWorker answers POST /restql/execute/NAME, whose body may be missing.
func (q *request) runWorker() error {
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	r, _, err := decodeQuery(body)
	if err != nil {
		return err
	}
	saved := queryCommand(&r)
	saved.Text, saved.Saved = "", q.path.at(2)
	b, err := run(q, saved)
	return q.batchOf(b, err, http.StatusCreated)
}

// importWorkers answers POST /restql/import. A query without a text refuses all of them.
func (q *request) importWorkers() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	list, details, err := decodeQueries(body)
	if err != nil {
		return err
	}
	created, wrong, err := q.server.service.ImportQueries(q.ctx, &q.call, list)
	if err != nil {
		return err
	}
	members := []value.Member{member("created", value.Int(int64(created))), member("errors", value.Int(int64(len(wrong))))}
	var texts []string
	var nums []int
	for _, e := range wrong {
		texts, nums = append(texts, e.Message), append(nums, e.Num)
	}
	q.errorCodes(nums)
	if details {
		members = append(members, member("details", textArray(texts)))
	}
	return q.result(http.StatusOK, value.Object(members...))
}

func decodeQueries(body value.Value) (list []api.SaveRequest, details bool, err error) {
	f := object(body)
	items, ok := f.find("queries", value.KindArray)
	if !ok {
		f.fail("queries is missing: want an array")
	}
	for i, item := range items.Items() {
		r, one := decodeSave(item)
		if one.err == nil && r.Text == "" {
			one.fail("query 'value' missing or is not a string in query %d", i+1)
		}
		if one.err != nil {
			return nil, false, one.err
		}
		list = append(list, r)
	}
	return list, f.flag("details", false), f.err
}
