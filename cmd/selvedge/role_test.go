package main

import (
	"maps"
	"strings"
	"testing"
)

func TestRepeatedRowConditionsAreCombined(t *testing.T) {
	t.Parallel()
	flags := roleFlags{rows: []string{"orders=d.a OR d.b", "notes=d.public", "orders=d.c", "orders=d.e"}}
	want := map[string]string{"orders": "(d.a OR d.b) AND (d.c) AND (d.e)", "notes": "d.public"}
	if r, err := flags.buildRole(); err != nil || !maps.Equal(r.Rows, want) {
		t.Errorf("got %v, %v; want %v", r.Rows, err, want)
	}
}

// A role's membership is a caller attribute that is looked up in a collection. One name cannot have two different definitions.
func TestRepeatedMembershipMustAgree(t *testing.T) {
	t.Parallel()
	flags := roleFlags{memberships: []string{"teams=members.team:user", "teams=members.team:user"}}
	if _, err := flags.buildRole(); err != nil {
		t.Errorf("the same definition twice: %v", err)
	}
	flags.memberships[1] = "teams=members.team:owner"
	if _, err := flags.buildRole(); err == nil || !strings.Contains(err.Error(), "already defined") {
		t.Errorf("two definitions give %v, want a refusal", err)
	}
}

func TestTicketRefusesNegativeLifetime(t *testing.T) {
	t.Parallel()
	newFakeLocation(t).command(t, "ticket", "--life=-1h").want(t, exitFailed, "-1h0m0s is negative")
}
