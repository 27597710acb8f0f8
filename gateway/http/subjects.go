package http

import (
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// subjectRequest is a request about the rows of a person, a data subject in the GDPR's terms. For data residency, those rows are stored
// only in one region: a named set of locations, such as eu. They can be moved to another region, say when the person emigrates, or
// erased. The URL path names the current region.
type subjectRequest struct {
	*request
	subjects api.Subjects
}

func forSubjects(handler func(subjectRequest) error) func(*request) error {
	return func(q *request) error {
		return handler(subjectRequest{q, api.Subjects{Regions: api.Regions{Service: q.server.service, Call: &q.call}, Region: q.path.at(1)}})
	}
}

// strictBody refuses unknown JSON fields, because these requests cannot be undone.
func (q subjectRequest) strictBody(known ...string) *fields {
	body, err := q.json()
	if err != nil {
		return &fields{err: err}
	}
	f := object(body)
	if slices.ContainsFunc(body.Members(), func(m value.Member) bool { return !slices.Contains(known, m.Name) }) {
		f.fail("the body has an unknown member: want %s", strings.Join(known, ", "))
	}
	return f
}

// sendProgress replies with the state of a move or an erasure: 202 while it runs, 200 when it is complete.
func (q subjectRequest) sendProgress(result value.Value, err error) error {
	if err != nil {
		return err
	}
	if complete, _ := result.Get("complete"); !complete.Bool() {
		return q.result(http.StatusAccepted, result)
	}
	return q.result(http.StatusOK, result)
}

func (q subjectRequest) moveSubject() error {
	f := q.strictBody("subject", "to", "id", "cancel")
	subject, to, id := f.want("subject"), f.want("to"), f.text("id")
	verb := q.subjects.Move
	if f.flag("cancel", false) {
		verb = q.subjects.CancelMove
	}
	if f.err != nil {
		return f.err
	}
	return q.sendProgress(verb(q.ctx, subject, to, id))
}

func (q subjectRequest) eraseSubject() error {
	f := q.strictBody("subject", "now")
	subject, now := f.want("subject"), f.flag("now", false)
	if f.err != nil {
		return f.err
	}
	return q.sendProgress(q.subjects.Erase(q.ctx, subject, now))
}

func (q subjectRequest) listErasures() error {
	list, err := q.subjects.Erasures(q.ctx)
	if err != nil {
		return err
	}
	// Internally a region is a fabric of its own. The reply names the fabric that the client knows.
	parent, _ := region.SplitFabric(q.call.FabricName)
	return q.ok(http.StatusOK, str("tenant", q.call.Tenant), str("fabric", parent), str("region", q.subjects.Region), member("result", value.Array(list...)))
}

func (q regionAdminRequest) listDroppedErasures() error {
	lists, err := q.regions.DroppedErasures(q.ctx)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, lists)
}
