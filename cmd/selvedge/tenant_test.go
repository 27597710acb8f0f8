package main

import "testing"

func TestTenantCreateRefusesTwoAddresses(t *testing.T) {
	t.Parallel()
	newFakeLocation(t).command(t, "tenant", "create", "kim@acme.example", "--email", "ops@other.example").want(t, exitUsage, "two addresses")
}
