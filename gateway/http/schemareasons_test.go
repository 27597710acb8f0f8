package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestFunctionWithRolesPassesOnNoStoredValue(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		w.good(202, "POST", base+"/document/notes", `{"_key":"k","open":true,"card":"stored-value"}`)
		w.good(200, "PUT", base+"/collection/notes/properties", `{"schema":{"rule":{"properties":{"card":{"pattern":"^ok"}}}}}`)
		clerk := w.caller("clerk", `{"collections":{"notes":["read","write"]},"rows":{"notes":"d.open == true"},"workers":{"*":["run"]}}`)
		for options, wantsReason := range map[string]bool{`,"roles":["clerk"]`: false, `,"roles":["clerk"],"action":true`: false, `,"runAs":"caller"`: true} {
			w.deploy("touch", `export default (e, db) => { try { db.update('notes', 'k', { n: 1 }) } catch (error) { return error.code + error.message } }`, options)
			got := w.good(200, "POST", base+"/functions/touch/call", "{}", clerk...).String()
			if !strings.Contains(got, "schema-violated") || strings.Contains(got, "card") != wantsReason || strings.Contains(got, "stored-value") != wantsReason {
				t.Errorf("%s: %s", options, got)
			}
		}
	})
}
