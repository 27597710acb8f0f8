package node

import "testing"

func TestSiteDomainValidation(t *testing.T) {
	t.Parallel()
	for domain, want := range map[string]bool{"": true, "example.app": true, "ample.org": true, "example.org": false, "example.net": false,
		"*.example.app": false, "https://example.app": false, "example.app:443": false, "Example.app": false} {
		valid := true
		c := HTTPConfig{URL: "https://fra.example.org", Hosts: []string{"db.Example.net."}, SiteDomain: domain}
		c.validateSiteDomain(func(bad bool, _ string, _ ...any) { valid = valid && !bad })
		if valid != want {
			t.Errorf("%q: valid is %t", domain, valid)
		}
	}
}
