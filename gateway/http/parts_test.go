package http_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// An administrator who is restricted to some rows of a collection cannot delete the other rows with an overwriting import.
func TestRowFilteredAdminCannotOverwriteCollection(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["admin"]},"rows":{"orders":"d.owner == @user"}}`)
		w.bad(403, 11, "POST", base+"/import?overwrite=true&collection=orders", `{"_key":"a9","owner":"ann"}`, ann...)
		w.good(200, "GET", base+"/document/orders/b1", "")
	})
}

// A ticket with a subset of its creator's roles still obeys the deny rules of the other roles.
func TestTicketsInheritDenyRules(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ctx := t.Context()
		ann := w.caller("ann", `{"collections":{"orders":["read"]}}`)
		rules, err := value.Parse([]byte(`{"operations":{"deny":["exportCollection"]}}`), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.access.SetRole(ctx, "demo", "_system", access.Role{Name: "still", Rules: rules}); err != nil {
			t.Fatal(err)
		}
		if err := w.access.SetRoles(ctx, access.Holder{Tenant: "demo", Name: "ann"}, "_system", []string{"ann", "still"}); err != nil {
			t.Fatal(err)
		}
		w.bad(403, 11, "GET", base+"/export/orders", "", ann...)
		ticket := field(t, w.good(201, "POST", base+"/ticket", `{"roles":["ann"]}`, ann...), "ticket").Str()
		w.good(200, "GET", base+"/document/orders/a1", "", "Authorization", "bearer "+ticket)
		w.bad(403, 11, "GET", base+"/export/orders", "", "Authorization", "bearer "+ticket)
	})
}

// The description of a collection reveals neither a referenced collection that the caller cannot see, nor the key counter,
// which counts other users' documents.
func TestCollectionDescriptionsLeakNoHiddenData(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"notes","invariants":{"reference":{"about":"secrets"}}}`)
		w.good(200, "POST", base+"/collection", `{"name":"numbered","isLocal":true,"keyOptions":{"type":"autoincrement"}}`)
		w.good(202, "POST", base+"/document/numbered", `[{"owner":"bob"},{"owner":"bob"}]`)
		ann := w.caller("ann", `{"collections":{"notes":["read"],"numbered":["read"]},"rows":{"numbered":"d.owner == @user"}}`)
		for _, path := range []string{"/collection/notes", "/collection/notes/properties", "/collection"} {
			if text := w.good(200, "GET", base+path, "", ann...).String(); strings.Contains(text, "secrets") {
				t.Errorf("%s: %s", path, text)
			}
		}
		if text := w.good(200, "GET", base+"/collection/numbered", "", ann...).String(); strings.Contains(text, "lastValue") {
			t.Error(text)
		}
	})
}

// For a caller with hidden fields, a retry with the same idempotency key returns the same keys and revisions as the first call.
func TestIdempotentRetryWithHiddenFields(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"customers":["read","write"],"products":["read","write"]},"fields":{"customers":{"hide":["password"]}}}`)
		withKey := func(key string) []string { return append(ann, "Idempotency-Key", key) }
		expectSame := func(first, again value.Value) { // skips the old revisions, which have no hash in a retry
			t.Helper()
			list, repeated := first.Items(), again.Items()
			if first.Kind() == value.KindObject {
				list, repeated = []value.Value{first}, []value.Value{again}
			}
			for i := range list {
				if !value.Equal(field(t, list[i], "_rev"), field(t, repeated[i], "_rev")) || !value.Equal(field(t, list[i], "_key"), field(t, repeated[i], "_key")) {
					t.Errorf("%s repeated as %s", list[i], repeated[i])
				}
			}
		}
		patch := func() value.Value {
			return w.good(202, "PATCH", base+"/document/customers/ann", `{"city":"Ulm"}`, withKey("one")...)
		}
		expectSame(patch(), patch())
		many := `{"operations":[{"op":"insert","collection":"customers","document":{"city":"Kiel"}},{"op":"update","collection":"customers","key":"ann","document":{"city":"Ulm"}},{"op":"remove","collection":"products","key":"lamp"}]}`
		batch := func() value.Value {
			return field(t, w.good(202, "POST", base+"/batch/atomic", many, withKey("two")...), "result")
		}
		expectSame(batch(), batch())
		w.bad(422, 30012, "POST", base+"/batch/atomic", `{"operations":[{"op":"remove","collection":"customers","key":"ann"}]}`, withKey("two")...)
	})
}

// A caller with hidden fields gets no digest of the fabric, because it could test guesses of the hidden values against it.
func TestDigestIsRefusedWithHiddenFields(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"fabric":["read"],"fields":{"customers":{"hide":["password"]}}}`)
		w.bad(403, 11, "GET", base+"/mesh/digest", "", ann...)
		w.good(200, "GET", base+"/mesh/digest", "", w.caller("bob", `{"fabric":["read"]}`)...)
	})
}

// If permissions are revoked while a request waits for newer data, the request is refused.
func TestPermissionsAreRecheckedAfterConsistencyWait(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.good(200, "PUT", base+"/collection/orders/properties", `{"consistency":"bounded=500ms"}`)
		for i, header := range []string{"bounded=500ms", ""} {
			name := []string{"ann", "bea"}[i]
			key := w.caller(name, `{"collections":{"orders":["read"]}}`)
			revoke := func(replication.Want) {
				if err := w.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: name}, "_system", nil); err != nil {
					t.Error(err)
				}
			}
			w.arrives.Store(&revoke) // runs during the wait
			if a := w.call("GET", base+"/document/orders/a1", "", append(key, "Selvedge-Consistency", header)...); a.status != 404 && a.status != 403 {
				t.Errorf("%s after %q: %d %s", name, header, a.status, a.body)
			}
			w.arrives.Store(nil)
		}
	})
}

// The error of a write conflict does not name the document that the other transaction changed.
func TestWriteConflictDoesNotLeakHiddenKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read","write"]},"rows":{"orders":"d.owner == @user"}}`)
		txID := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["orders"]}}`, ann...), "result.id").Str()
		inTx := append(ann, "x-gdn-trxid", txID)
		w.good(201, "POST", base+"/cursor", `{"query":"FOR o IN orders RETURN o"}`, inTx...)
		w.good(202, "POST", base+"/document/orders", `{"owner":"ann"}`, inTx...)
		w.good(202, "PATCH", base+"/document/orders/b1", `{"sum":31}`)
		if text := w.bad(409, 1200, "PUT", base+"/transaction/"+txID, "", ann...).String(); strings.Contains(text, "b1") {
			t.Error(text)
		}
	})
}

// A caller who may run a query worker (saved query) but not read it never sees its text in a list, a profile or the error of a later batch.
func TestRunOnlyCallerCannotSeeSavedQueryText(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.good(200, "POST", base+"/restql", `{"query":{"name":"report","value":"FOR i IN 1..@most RETURN i < 3 ? i : ASSERT(false, 'secretword')","parameter":{"most":2}}}`)
		w.good(200, "PUT", base+"/query/properties", `{"enabled":true,"trackSlowQueries":true,"slowQueryThreshold":0}`)
		ann := w.caller("ann", `{"workers":{"report":["run"]}}`)
		run := func(method, path, body string) string {
			t.Helper()
			text := w.sendUnchecked(method, base+path, body, ann...).Body.String()
			if strings.Contains(text, "secretword") || strings.Contains(text, "FOR") {
				t.Errorf("%s %s: %s", method, path, text)
			}
			return text
		}
		run("POST", "/restql/execute/report", `{"options":{"profile":2}}`)
		firstBatch := run("POST", "/restql/execute/report", `{"bindVars":{"most":4},"batchSize":1,"options":{"stream":true}}`)
		v, err := value.Parse([]byte(firstBatch), value.DefaultLimits)
		if err != nil {
			t.Fatal(err)
		}
		id := field(t, v, "id").Str()
		run("PUT", "/restql/fetch/"+id, "")
		if text := run("PUT", "/restql/fetch/"+id, ""); !strings.Contains(text, `"error":true`) {
			t.Errorf("the third row: %s", text)
		}
		run("GET", "/query/slow", "")
		if text := w.good(200, "GET", base+"/query/slow", "").String(); !strings.Contains(text, "secretword") {
			t.Errorf("root sees %s", text)
		}
	})
}

// Metrics and events cover only the location itself and the fabrics in which the caller has a permission.
func TestMetricsAndEventsOmitInaccessibleFabrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events_total"}, []string{"fabric"})
		counter.WithLabelValues("_system").Inc()
		counter.WithLabelValues("payroll").Inc()
		reports := new(scriptedReports)
		w := newShopWorld(t, reports.atFra(), with(func(c *Config) { c.Registry.MustRegister(counter) }))
		reports.happen(api.Event{Kind: "fabric", Tenant: "demo", Text: "fabric payroll came"})
		reports.happen(api.Event{Kind: "start", Text: "the location serves"})
		ann := w.caller("ann", `{"collections":{"orders":["read"]}}`)
		for _, path := range []string{"/metrics", base + "/mesh/events"} {
			if text := w.call("GET", path, "", ann...).body; strings.Contains(text, "payroll") || !strings.Contains(text, "_system") && !strings.Contains(text, "serves") {
				t.Errorf("%s: %s", path, text)
			}
			if text := w.call("GET", path, "").body; !strings.Contains(text, "payroll") {
				t.Errorf("%s for root: %s", path, text)
			}
		}
	})
}

// A caller can declare references only to collections that it may read, and errors do not name a hidden collection that holds a reference.
func TestReferencesTellNothingOfOthers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"notes","invariants":{"reference":{"about":"orders"}}}`)
		w.good(202, "POST", base+"/document/notes", `{"_key":"n1","about":"b1"}`)
		ann := w.caller("ann", `{"collections":{"orders":["admin"],"own":["admin"]}}`)
		for _, path := range []string{"/collection/orders", "/collection/orders/truncate"} {
			method := "DELETE"
			if strings.HasSuffix(path, "truncate") {
				method = "PUT"
			}
			if a := w.call(method, base+path, "", ann...); a.status != 409 || strings.Contains(a.body, "notes") || strings.Contains(a.body, "n1") {
				t.Errorf("%s %s: %d %s", method, path, a.status, a.body)
			}
		}
		declareReference := func(name string) string {
			a := w.call("POST", base+"/collection", `{"name":"own","invariants":{"reference":{"x":"`+name+`"}}}`, ann...)
			return strings.ReplaceAll(a.body, name, "NAME")
		}
		if hidden, missing := declareReference("secrets"), declareReference("nowhere"); hidden != missing || !strings.Contains(hidden, `"error":true`) {
			t.Errorf("a reference to an unreadable collection gives\n%s\nand one to a missing collection\n%s", hidden, missing)
		}
		w.good(200, "POST", base+"/collection", `{"name":"own","invariants":{"reference":{"x":"orders"}}}`, ann...)
	})
}
