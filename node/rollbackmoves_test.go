package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestSubjectsMoveAfterTheRollbackOfHalfAMigration(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "nyc")
		application := client.Application{Client: p.Client("fra", "_system")}
		apply := func(queries ...string) error {
			var list []string
			for i, code := range queries {
				list = append(list, fmt.Sprintf(`{"name":"m%d","language":"c8ql","runIn":"regions","code":%q}`, i, code))
			}
			_, err := application.Apply(p.Ctx(), client.ApplyRequest{Definition: []byte(`{
				"regions":{"eu":{"locations":["fra"],"outside":"forward"},"us":{"locations":["nyc"],"outside":"forward"}},
				"collections":{"people":{"placement":{"by":"region"}}},"migrations":[` + strings.Join(list, ",") + `]}`)})
			p.Pass(5 * time.Second)
			return err
		}
		move := func() error {
			reply, err := p.Try("nyc", "_system", `POST /regions/eu/moves {"subject":"eu:ana","to":"us"}`)
			t.Log(reply)
			return err
		}
		p.Must(apply())
		p.Call("fra", "_system", `POST /document/people {"_key":"ana","region":"eu","n":1}`)
		p.Call("nyc", "_system", `POST /document/people {"_key":"bob","region":"us","n":2}`)
		p.WantError(apply(`FOR d IN people UPDATE d WITH {n: d.n == 2 ? FAIL('stop') : d.n * 100} IN people`), "stop")
		p.WantError(move(), "has not finished in all regions")

		result, err := application.Apply(p.Ctx(), client.ApplyRequest{Rollback: 1})
		if p.Must(err); !strings.Contains(fmt.Sprint(result.Rollback.Warnings), "once a data subject has moved") {
			t.Errorf("the rollback warns %q", result.Rollback.Warnings)
		}
		p.Pass(5 * time.Second)
		p.Must(move())
		wantRows := func(want string) {
			p.Eventually(func() error {
				if got := p.Query("nyc", "_system", `FOR d IN people SORT d.n RETURN [d.region, d.n]`); got != want {
					return fmt.Errorf("the rows are %s, want %s", got, want)
				}
				return nil
			})
		}
		wantRows(`[["us",2],["us",100]]`)

		p.WantError(apply(`FOR d IN people UPDATE d WITH {n: d.n * 100} IN people`), "a data subject has moved", "RETURN null")
		p.Must(apply("RETURN null", `FOR d IN people FILTER d.n < 100 UPDATE d WITH {n: d.n * 100} IN people`))
		wantRows(`[["us",100],["us",200]]`)
	})
}
