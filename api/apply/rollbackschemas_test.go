package apply

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

func TestRollbackToleratesLaterFields(t *testing.T) {
	t.Parallel()
	const (
		orders = `"edition":2,"collections":{"a":{"schema":{"additionalProperties":false,"properties":{"refunded":{"type":"boolean"}$,
			"address":{"additionalProperties":false,"properties":{"city":{}$}}}}}}`
		addFields = `{"name":"add","language":"c8ql","code":"FOR d IN a UPDATE d WITH {zip: 1, address: {zip: 1}} IN a"}`
		fail      = `{"name":"fail","language":"c8ql","code":"FOR d IN a RETURN FAIL('stop')"}`
	)
	for name, migrations := range map[string]string{"succeeded": addFields, "failed": addFields + "," + fail} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newFixture(t)
			write := func(doc string) error {
				return errorOf(w.rootCall().Fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.UpsertPatch, "a", "k", w.json(doc))}}))
			}
			w.deploy(strings.ReplaceAll(orders, "$", ""))
			w.must(write(`{"address":{"city":"Graz"}}`))
			_, err := w.apply(w.declare("{" + strings.ReplaceAll(orders, "$", `,"zip":{"type":"integer"}`) + `,"migrations":[` + migrations + "]}"))
			if (err != nil) != (name == "failed") {
				t.Fatal(err)
			}
			w.wantText(w.diff(Request{Rollback: 1}), "later deploys added: zip; address.zip")
			w.must(errorOf(w.apply(Request{Rollback: 1}, oneStepPerRequest)))
			w.must(write(`{"refunded":true}`))
			for _, misspelt := range []string{`{"zpi":1}`, `{"address":{"zpi":1}}`} {
				if write(misspelt) == nil {
					t.Errorf("%s was accepted", misspelt)
				}
			}
			w.wantText(w.status(), `"drift":[]`)
			w.wantUnchanged(Request{Rollback: 1})
		})
	}
}
