package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api/tenants"
)

// signUp answers POST /_open/sign-up.
func (q *request) signUp() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	email := f.want("email")
	if f.err != nil {
		return f.err
	}
	if err := tenants.Of(q.server.service).RequestSignUp(email, q.address()); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}

// confirmSignUp answers POST /_open/sign-up/confirm.
func (q *request) confirmSignUp() error {
	ctx, err := q.context()
	if err != nil {
		return err
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	link, password := f.want("token"), f.want("password")
	if f.err != nil {
		return f.err
	}
	token, id, err := tenants.Of(q.server.service).ConfirmSignUp(ctx, link, password)
	if err != nil {
		return err
	}
	q.signing.tenant, q.signing.user = id.Tenant, id.User // for the audit entry
	return q.ok(http.StatusCreated, str("jwt", token), str("tenant", id.Tenant), str("username", id.User))
}
