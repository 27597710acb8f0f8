package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getSeal answers with the state of an increasing field: a field whose value can only rise, such as the highest bid of an
// auction. Sealing closes it to further writes.
func (q *request) getSeal() error {
	waitForFinal, err := q.query.flag("wait", false)
	if err != nil {
		return err
	}
	state, err := q.server.service.SealStatus(q.ctx, &q.call, q.path.at(1), q.path.at(2), q.query.get("field"), waitForFinal)
	return q.sendSealState(state, err)
}

// sealField closes an increasing field, so that its value cannot grow any more. The value is final once all locations have it and it cannot change.
func (q *request) sealField() error {
	waitForFinal, err := q.query.flag("wait", false)
	if err != nil {
		return err
	}
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	f := object(body)
	field := f.text("field")
	if f.err != nil {
		return f.err
	}
	state, err := q.server.service.Seal(q.ctx, &q.call, q.path.at(1), q.path.at(2), field, waitForFinal)
	if err == nil && waitForFinal { // the final value includes writes that arrived during the wait
		err = q.api.Recheck() // the caller may have lost access in that time
	}
	return q.sendSealState(state, err)
}

func (q *request) sendSealState(state api.IncreasingField, err error) error {
	if err != nil {
		return err
	}

	sealed := value.Null()
	if state.Sealed != 0 {
		sealed = value.String(isoTime(state.Sealed))
	}
	return q.ok(http.StatusOK, str("field", state.Field), member("sealed", sealed), member("final", value.Bool(state.Final)), member("value", state.Value))
}
