package docs_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestTenantsPage runs the requests of the page about tenants.
func TestTenantsPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	r := startReader(t)
	count := 0
	for _, b := range blocks(t, "operate/tenants.md") {
		if kind, location, _ := strings.Cut(b.kind, " "); kind == "http" {
			count++
			r.awaitTenant(t, b, location)
			r.example(t, b, location)
		}
	}
	if count < 4 {
		t.Errorf("%d examples: has their form changed?", count)
	}
}

// awaitTenant waits until the tenant acme has replicated from fra to the given location.
func (r *reader) awaitTenant(t *testing.T, b block, location string) {
	t.Helper()
	if location != "fra" {
		r.example(t, block{text: "GET /_api/tenant/acme\n--> 200\n", line: b.line}, location)
	}
}
