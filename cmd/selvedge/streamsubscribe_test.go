package main

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestSubscribeKeepsSettingsOfUnsetFlags(t *testing.T) {
	t.Parallel()
	stored := client.SubscriptionInfo{Name: "mail", Type: "shared", AckTimeout: 5, RetryDelay: 6, Attempts: 3, DeadLetter: "dead"}
	defaults := client.SubscriptionInfo{Name: "mail", Type: "exclusive"}
	for flag, want := range map[string]client.SubscriptionInfo{
		"after":    stored,
		"type":     {Name: "mail", Type: "exclusive", AckTimeout: 5, RetryDelay: 6, Attempts: 3, DeadLetter: "dead"},
		"attempts": {Name: "mail", Type: "shared", AckTimeout: 5, RetryDelay: 6},
	} {
		got := mergeUnsetFlags(defaults, []client.SubscriptionInfo{stored, {Name: "other", Type: "failover"}}, func(name string) bool { return name == flag })
		if !reflect.DeepEqual(got, want) {
			t.Errorf("with --%s: %+v, want %+v", flag, got, want)
		}
	}
}
