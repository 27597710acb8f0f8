package http_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Locations of other versions send these texts.
func TestFormatsOfTransactionsAndSeedsForRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newListWorld(t)
		caller := base64.StdEncoding.EncodeToString(w.outsider.Service().Scopes.EncodeCaller(&api.Call{InFunction: true}))
		w.converge()
		from, eu := w.outsider.Service().Regions, regionRef("eu")
		for _, c := range []struct{ method, request, reply string }{
			{"transaction.1", `{"Caller":"@","ID":"7","Declared":{"Write":["d"]},"Reads":[{"Kind":"count","Collection":"d","Digest":2}],"TimeLeft":60000000000}`, ".eu.fra"},
			{"transaction.1", `{"Caller":"@","ID":"7"}`, "7.eu.fra"},
			{"migrate.1", `{"caller":"@","task":{"seed":{"d":[{"_key":"eu:seed"}]}}}`, `{"Progress":{`},
		} {
			reply, err := from.Call(t.Context(), eu, c.method, []byte(strings.Replace(c.request, "@", caller, 1)))
			if err != nil || !strings.Contains(string(reply), c.reply) {
				t.Errorf("%s: %s, %v", c.request, reply, err)
			}
		}
		w.good(200, "GET", base+"/document/d/eu:seed", "")
	})
}
