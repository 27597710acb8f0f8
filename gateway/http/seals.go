package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getSeal answers how far an increasing field is.
func (q *request) getSeal() error {
	final, err := q.query.flag("wait", false)
	if err != nil {
		return err
	}
	is, err := q.server.service.Sealing(q.ctx, &q.call, q.path.at(1), q.path.at(2), q.query.get("field"), final)
	return q.increase(is, err)
}

// sealField closes an increasing field.
func (q *request) sealField() error {
	final, err := q.query.flag("wait", false)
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
	is, err := q.server.service.Seal(q.ctx, &q.call, q.path.at(1), q.path.at(2), field, final)
	if err == nil && final { // the final value has writes that came during the wait
		err = q.reauthenticate()
	}
	return q.increase(is, err)
}

func (q *request) increase(is api.Increase, err error) error {
	if err != nil {
		return err
	}

	sealed := value.Null()
	if is.Sealed != 0 {
		sealed = value.String(isoTime(is.Sealed))
	}
	return q.ok(http.StatusOK, str("field", is.Field), member("sealed", sealed), member("final", value.Bool(is.Final)), member("value", is.Value))
}
