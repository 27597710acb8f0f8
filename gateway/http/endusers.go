package http

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// endUserRequest is a request that manages how an application's end users sign in. They have no database account. They present a JWT
// from an identity provider that the fabric trusts (an issuer), or a short-lived credential that the database has signed (a ticket).
type endUserRequest struct {
	*request
	endUsers api.EndUsers
}

func forEndUsers(handler func(endUserRequest) error) func(*request) error {
	return func(q *request) error {
		return handler(endUserRequest{q, api.EndUsers{Service: q.server.service, Call: &q.call}})
	}
}

func issuerValue(name string, d api.Issuer) value.Value {
	text, _ := json.Marshal(d) // cannot fail: it has only JSON values
	v, _ := value.Parse(text, value.Limits{Bytes: len(text)})
	if warnings := d.Warnings(); len(warnings) > 0 {
		v = v.With("warnings", textArray(warnings))
	}
	return v.With("name", value.String(name))
}

func (q endUserRequest) listIssuers() error {
	all, err := q.endUsers.Issuers()
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(slices.Sorted(maps.Keys(all)), func(name *string) value.Value { return issuerValue(*name, all[*name]) }))
}

func (q endUserRequest) getIssuer() error {
	d, err := q.endUsers.Issuer(q.path.at(1))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, issuerValue(q.path.at(1), d))
}

func (q endUserRequest) setIssuer() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	var given struct {
		api.Issuer
		// The result of GET has these too, and can be sent back.
		Name     string   `json:"name"`
		Warnings []string `json:"warnings"`
	}
	name, decoder := q.path.at(1), json.NewDecoder(strings.NewReader(body.String()))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&given); err != nil {
		return api.Fail(api.BadParameter, "want issuer, audience, provider, jwksUri and subjectPrefix (strings), roles ([ROLE]), roleClaims ({CLAIM: {VALUE: [ROLE]}}), "+
			"attributes ({NAME: CLAIM}), require ({CLAIM: CONDITION}), roleRequire ({ROLE: {CLAIM: CONDITION}}) and trustEmail (a boolean): %.200v", err)
	}
	if given.Name != "" && given.Name != name {
		return api.Fail(api.BadParameter, "the name in the body differs from the name in the path: omit it from the body")
	}
	stored, warning, err := q.endUsers.SetIssuer(q.ctx, name, given.Issuer)
	if err != nil {
		return err
	}
	if warning != "" {
		return q.definitionChanged(member("result", issuerValue(name, stored)), str("warning", warning))
	}
	return q.definitionChanged(member("result", issuerValue(name, stored)))
}

func (q endUserRequest) dropIssuer() error {
	if err := q.endUsers.DropIssuer(q.ctx, q.path.at(1)); err != nil {
		return err
	}
	return q.definitionChanged(member("result", value.Bool(true)))
}

// revokeTickets revokes the tickets and JWTs of the end user whom the required field subject names.
func (q endUserRequest) revokeTickets() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	subject := f.want("subject")
	if f.err != nil {
		return f.err
	}
	if err := q.endUsers.Revoke(q.ctx, subject); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func (q endUserRequest) listRevocations() error {
	found, err := q.endUsers.Revocations(q.ctx, q.query.get("subject"))
	if err != nil {
		return err
	}
	latest := each(found.Latest, func(at *int64) value.Value { return value.Object(str("at", isoTime(*at))) })
	return q.result(http.StatusOK, value.Object(member("count", value.Int(found.Count)), member("latest", latest)))
}
