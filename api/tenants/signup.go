package tenants

import (
	"context"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/signup"
	"github.com/selvedge-db/selvedge/api/throttle"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// minPasswordBytes is the shortest password that a sign-up accepts.
const minPasswordBytes = 8

// RequestSignUp mails a link that creates a tenant. Its result does not reveal whether the address has an account.
func (v Verbs) RequestSignUp(email, caller string) error {
	mailer, _, err := v.service.SignUpMailer()
	if err != nil {
		return err
	}
	if !signup.LooksLikeEmail(email) {
		return api.Fail(api.BadParameter, "email %s is not an e-mail address", errcode.Quote(email))
	}
	if err := mailer.Request(email, throttle.Network(caller)); err != nil {
		return api.Fail(errcode.Overloaded, "no mail was sent: %v", err).WithHelp("Try again later; it can take up to an hour.")
	}
	return nil
}

// maxNameAttempts limits the names that are tried for a new tenant when the one derived from its address is taken.
const maxNameAttempts = 100

// ConfirmSignUp creates the tenant for a link and signs its root user in.
func (v Verbs) ConfirmSignUp(ctx context.Context, link, password string) (token string, id access.Identity, err error) {
	_, plan, err := v.service.SignUpMailer()
	if err != nil {
		return "", id, err
	}
	email, err := v.tenancy().VerifyInvitation(link)
	if err != nil {
		return "", id, api.AsError(err)
	}
	if len(password) < minPasswordBytes {
		return "", id, api.Fail(api.BadParameter, "the password has %d bytes, want at least %d", len(password), minPasswordBytes)
	}
	t := Tenant{Email: email, Plan: plan, Contact: value.Object(), Metadata: value.Object()}
	for i := range maxNameAttempts {
		if t.Name = access.TenantName(email); i > 0 { // a+b@c and a_b@c give the same name
			t.Name = fmt.Sprintf("%s-%d", strings.TrimRight(t.Name, "-"), i+1)
		}
		t, err = v.create(ctx, t, password)
		if err == nil || api.AsError(err).Code != api.TenantExists {
			break
		}
	}
	if err != nil {
		return "", id, api.AsError(err)
	}
	token, id, err = v.service.Access().Login(ctx, t.Name, access.RootUser, "", password, false)
	return token, id, errcode.OrNil(err)
}
