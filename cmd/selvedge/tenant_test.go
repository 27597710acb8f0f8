package main

import "testing"

func TestTenantCreateRefusesTwoAddresses(t *testing.T) {
	t.Parallel()
	newFakeLocation(t).command(t, "tenant", "create", "kim@acme.example", "--email", "ops@other.example").want(t, exitUsage, "two addresses")
}

func TestEventsNameTheirTenant(t *testing.T) {
	t.Parallel()
	r, _ := replyWith(t, `{"result":[{"text":"a fabric leaves","tenant":"acme"},{"text":"the location stops"}]}`, "events")
	r.want(t, exitDone, "a fabric leaves (tenant acme)\n", "the location stops\n")
}
