package policy_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/access/policy"
)

func TestRuleForAPrefixedStreamLeavesChangeStreamsOpen(t *testing.T) {
	t.Parallel()
	r := rights(t, `{"collections":{"orders":["read"],"c8locals.other":["read"]}}`)
	r = r.WithStreamLookup(func(name string) policy.Stream { return policy.Stream{Name: name} })
	if !r.Collection("orders:events").SeesAll() || r.Collection("costs:events").Right().Has(policy.Read) {
		t.Error("a change stream does not have the rights of its collection")
	}
}
