package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/value"
)

// tryFunction answers POST /functions/try, a dry run: it calls the code in a transaction that is rolled back.
func (q *request) tryFunction() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	d := functions.DeployRequest{Name: f.text("name"), Source: f.want("code"), Language: f.text("language"), Roles: readNames(f, "roles"), Hosts: readNames(f, "hosts"), Secrets: readNames(f, "secrets")}
	q.readFunctionOptions(f, &d)
	d.Public = d.Limits != (functions.DeployRequest{}).Limits // limits are checked as those of a public function
	if f.err != nil {
		return f.err
	}
	if d.Name == "" {
		d.Name = "trial"
	}
	var event []byte
	if eventValue, exists := body.Get("event"); exists {
		event = value.AppendJSON(nil, eventValue)
	}
	t, err := q.functions().Try(q.ctx, &q.call, d, event)
	if err != nil {
		return err
	}
	out := value.Object(str("error", t.Failure), member("logs", each(t.Logs, func(l *functions.LogLine) value.Value {
		return value.Object(str("level", l.Level), str("text", l.Text))
	})),
		member("writes", each(t.Writes, func(w *functions.TriedWrite) value.Value {
			return value.Object(str("method", w.Method), member("arguments", value.Lazy(w.Arguments)))
		})), member("omitted", value.Int(int64(t.Omitted))), member("ms", value.Float(float64(t.Took.Microseconds())/1000)))
	if t.Result != nil && t.Failure == "" {
		out = out.With("result", value.Lazy(t.Result))
	}
	return q.result(http.StatusOK, out)
}

// tryPipeline answers POST /pipelines/try, a dry run over sample messages.
func (q *request) tryPipeline() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	text := f.want("text")
	list, _ := f.find("messages", value.KindArray)
	documents, _ := f.find("documents", value.KindObject)
	if f.err != nil {
		return f.err
	}
	messages := make([]api.StreamMessage, list.Len())
	for i, m := range list.Items() {
		if messages[i], err = publication(m); err != nil {
			return err
		}
	}
	t, err := q.pipelines().Try(q.ctx, &q.call, text, messages, documents)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(str("reads", t.Reads), member("writes", textArray(t.Writes)),
		member("rows", each(t.Rows, func(r *pipelines.TrialRow) value.Value {
			return value.Object(str("into", r.Into), member("collection", value.Bool(r.Table)), member("eventTime", value.Int(r.Time)), member("value", value.Lazy(r.Text)))
		})),
		member("faults", each(t.Faults, func(f *pipelines.TrialFault) value.Value {
			return value.Object(member("message", value.Int(int64(f.Message))), str("error", f.Error))
		})), member("late", value.Int(t.Late)), member("omitted", value.Int(int64(t.Omitted))), member("warnings", textArray(t.Warnings))))
}
