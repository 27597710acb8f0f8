package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// fra is no member of the region, and reaches only lon. The slow link keeps syd from migrating its row for a while after lon has it.
func TestReadersOfAnotherRegionAreToldOfItsBacklog(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"edition":2,"regions":{"both":{"locations":["syd","lon"],"outside":"forward"}},
			"collections":{"placed":{"placement":{"by":"region"}}},"queries":{"version":{"query":"RETURN VERSION"}},
			"functions":{"all":{"code":"export default (_, db) => db.query('FOR d IN placed RETURN d')"}}`, "fra", "lon", "syd")
		s.Cut("fra", "syd")
		heal := s.Cut("lon", "syd")
		s.Call("syd", "shop", `POST /document/placed {"region":"both","price":1}`)
		s.migrate("placed", byRow, "{cents: d.price * 100}")
		s.deploy("syd")
		heal()
		s.Delay("lon", "syd", 250*time.Millisecond)
		oldForms := 0
		s.Await("the migration of the late row", func() bool {
			reply, header, err := s.Exchange("fra", "shop", "POST /functions/all/call {}")
			s.Must(err)
			isMigrated := strings.Contains(reply.String(), `"cents":100`)
			if !isMigrated && strings.Contains(reply.String(), `"price"`) {
				if oldForms++; !slices.Contains(header.Values("Selvedge-Warning"), api.LateRowsWarning) {
					t.Fatalf("no warning with %s", reply)
				}
			}
			return isMigrated
		})
		if oldForms == 0 {
			t.Error("no call has met the old form")
		}
	})
}
