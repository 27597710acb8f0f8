package queue

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// maxAccountBytes of records in a scope stop the new devices of a caller without write rights. Twice as many stop all its devices.
const maxAccountBytes = 4 << 20

// callerOf identifies the owner of a queue across renewed tokens and replaced keys. Its records count for the account, which ignores
// roles, because the holder of a ticket can derive tickets with other lists of them.
func callerOf(id access.Identity) (caller, account string) {
	digest := func(issuer, scope string) string {
		return hash([]byte(unicode15.Sprintf("%q %q %q %q", id.Tenant, issuer, id.Name(), scope)))
	}
	scope, _ := id.TicketScope() // it is empty for other credentials
	if user, _ := scope.Attributes.Get("user"); user.Str() != "" {
		caller = digest("", "") // only administrators of the fabric can name a user, and it does not matter which
		return caller, caller
	}
	return digest(id.User, id.Scope), digest(id.User, scope.Attributes.String())
}

// mayWrite reports whether the caller can store documents. A limit on its records would protect nothing, and stop a fleet that shares a key.
func mayWrite(c *api.Call) bool {
	return c.Rights == nil || slices.ContainsFunc(c.Fabric.Schema().All(), func(coll *fabric.Collection) bool {
		return !strings.HasPrefix(coll.Name, "_") && c.Rights.Collection(coll.Name).Right().Has(policy.Write)
	})
}

// checkAccount applies maxAccountBytes. The outcomes that the request acknowledges do not count.
func (h *head) checkAccount(v *fabric.View) (err error) {
	account, _, _ := strings.Cut(h.Device, ".")
	first, acknowledged := h.outcomeKey(0), h.outcomeKey(h.Acknowledged)
	used, limit := 0, maxAccountBytes
	count := func(doc fabric.Document) bool {
		if strings.HasPrefix(doc.Key, h.Device) {
			limit = 2 * maxAccountBytes
		}
		if doc.Key < first || doc.Key > acknowledged {
			used += len(doc.Key) + len(doc.Text)
		}
		return used < 2*maxAccountBytes
	}
	for _, collection := range []string{reserved.Devices, reserved.Takeovers} {
		if _, exists := v.Collection(collection); exists {
			err = cmp.Or(err, v.EachBetween(collection, account+".", account+".~", count))
		}
	}
	if err != nil || used < limit {
		return err
	}
	return api.Fail(errcode.CallerLimit, "the offline queues of the caller have left more than %d MiB of records, the limit without the right to write a collection", limit>>20).
		WithHelp("Acknowledge the outcomes of the caller's other devices, or ask an administrator for that right. Requests outside the queue still work.")
}
