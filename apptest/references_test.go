package apptest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestACustomerIsRemovedWhileAnotherLocationTakesAnOrder tests foreign keys across a network partition: one location removes a
// document while the other inserts a reference to it. By default the removed customer comes back until its last order is
// removed. With OnConflict "child" the removal wins, and the visit disappears with its guest.
func TestACustomerIsRemovedWhileAnotherLocationTakesAnOrder(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port, ctx := testport.Take(t, 2), t.Context()
	dev(t, t.TempDir(), port, "--locations", "fra,syd", "--api-key", apiKey, "--wan", "none")
	fra, syd := at(t, port), at(t, port+1)
	for _, spec := range []client.CollectionSpec{{Name: "customers"}, {Name: "guests"},
		{Name: "orders", Invariants: &client.Invariants{Reference: map[string]client.Reference{"customer": {Collection: "customers"}}}},
		{Name: "visits", Invariants: &client.Invariants{Reference: map[string]client.Reference{"guest": {Collection: "guests", OnConflict: "child"}}}}} {
		_, err := fra.CreateCollection(ctx, spec)
		must(t, err)
	}
	insert := func(c *client.Client, collection, text string) error {
		_, err := c.Insert(ctx, collection, json.RawMessage(text), writeOptions())
		return err
	}
	for _, name := range []string{"customers", "guests"} {
		must(t, insert(fra, name, `{"_key":"1","name":"x"}`))
		awaitCollection(t, port+1, "_system", name)
		until(t, name+"/1 at syd", func() string { return firstMissing(t, syd, name+"/1") })
	}
	awaitCollection(t, port+1, "_system", "visits")
	for _, link := range [][2]string{{"fra", "syd"}, {"syd", "fra"}} {
		must(t, fra.CutLink(ctx, link[0], link[1]))
	}
	for _, name := range []string{"customers", "guests"} {
		_, err := fra.Remove(ctx, name, "1", writeOptions())
		must(t, err)
	}
	must(t, insert(syd, "orders", `{"_key":"o","customer":"1"}`))
	must(t, insert(syd, "visits", `{"_key":"v","guest":"guests/1"}`))
	wantConflict(t, client.NumStillReferenced, func() error { _, err := syd.Remove(ctx, "customers", "1", writeOptions()); return err })
	wantConflict(t, client.NumReferenceMissing, func() error { return insert(fra, "orders", `{"customer":"1"}`) })
	for _, link := range [][2]string{{"fra", "syd"}, {"syd", "fra"}} {
		must(t, fra.HealLink(ctx, link[0], link[1]))
	}
	for name, c := range map[string]*client.Client{"fra": fra, "syd": syd} {
		until(t, "the order and its customer at "+name, func() string { return firstMissing(t, c, "orders/o", "customers/1") })
		until(t, "neither the guest nor the visit at "+name, func() string {
			if firstMissing(t, c, "visits/v") == "" || firstMissing(t, c, "guests/1") == "" {
				return "one of them is there"
			}
			return ""
		})
	}
	_, err := syd.Remove(ctx, "orders", "o", writeOptions())
	must(t, err)
	until(t, "the customer is removed with its last order", func() string {
		if firstMissing(t, fra, "customers/1") == "" {
			return "it is there"
		}
		return ""
	})
}

// firstMissing describes the first of the documents that cannot be read, or returns "" if all exist.
func firstMissing(t *testing.T, c *client.Client, ids ...string) string {
	t.Helper()
	for _, id := range ids {
		collection, key, _ := strings.Cut(id, "/")
		var doc struct{ Key string }
		if _, err := c.Get(t.Context(), collection, key, &doc); err != nil {
			return fmt.Sprintf("%s: %v", id, err)
		}
	}
	return ""
}

func wantConflict(t *testing.T, number int, do func() error) {
	t.Helper()
	var refusal *client.Error
	if err := do(); !errors.As(err, &refusal) || refusal.ErrorNum != number || refusal.Status != 409 {
		t.Errorf("%v, want a refusal with number %d", err, number)
	}
}
