package main

import (
	"strings"
	"testing"
)

func TestTenantCreateRefusesTwoAddresses(t *testing.T) {
	t.Parallel()
	newFakeLocation(t).command(t, "tenant", "create", "kim@acme.example", "--email", "ops@other.example").want(t, exitUsage, "two addresses")
}

func TestSuspensionsAreShownAndRepaired(t *testing.T) {
	t.Parallel()
	const user, tenant = `{"user":"u","suspended":true}`, `{"tenant":"acme","active":true,"rootSuspended":true}`
	for _, c := range []struct{ args, reply, sent, out, hint string }{
		{"user list", `{"result":[` + user + `]}`, "GET", "no (suspended)", "selvedge user password USER --activate"},
		{"user list --output json", `{"result":[` + user + `]}`, "GET", `"suspended": true`, ""},
		{"user list", `{"result":[{"user":"u"}]}`, "GET", "no\n", ""},
		{"user set u --active=false", `{"user":"u"}`, `/user/u {"active":false}`, "no\n", ""},
		{"user set u --active", `{"user":"u","active":true}`, `/user/u {"active":true}`, "yes\n", ""},
		{"user set u --email= --name U", user, `/user/u {"email":"","displayName":"U"}`, "no (suspended)", "selvedge user password u --activate"},
		{"user password u", user, `/user/u {"passwd":"secret"}`, "", "still suspended"},
		{"user password u --output json", user, "PATCH", `"suspended": true`, ""},
		{"user password u --activate", `{"user":"u","active":true}`, `/user/u {"passwd":"secret","active":true}`, "", "is active"},
		{"tenant list", `{"result":[` + tenant + `]}`, "GET", "yes (root suspended)", "selvedge tenant password TENANT"},
		{"tenant list", `{"result":[{"tenant":"acme","active":true}]}`, "GET", "yes\n", ""},
		{"tenant show acme", tenant, "GET", "yes (root suspended)", "selvedge tenant password acme"},
		{"tenant password acme", `{"tenant":"acme"}`, `/tenant/acme {"passwd":"secret"}`, "", "another password"},
	} {
		r, sent := replyWith(t, c.reply, strings.Fields(c.args)...)
		if r.code != exitDone || !strings.Contains(sent, c.sent) || !strings.Contains(r.out, c.out) || !strings.Contains(r.err, c.hint) || c.hint == "" && r.err != "" {
			t.Errorf("%s: exit %d, sent %q, printed %q and %q; want %q, %q and %q", c.args, r.code, sent, r.out, r.err, c.sent, c.out, c.hint)
		}
	}
	r, _ := replyWith(t, "{}", "user", "set", "u")
	r.want(t, exitUsage, "nothing to change")
}

func TestEventsNameTheirTenant(t *testing.T) {
	t.Parallel()
	r, _ := replyWith(t, `{"result":[{"text":"a fabric leaves","tenant":"acme"},{"text":"the location stops"}]}`, "events")
	r.want(t, exitDone, "a fabric leaves (tenant acme)\n", "the location stops\n")
}
