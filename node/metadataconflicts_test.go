package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// lostValues pages through the conflicts feed of a fabric at fra.
func lostValues(p *testplanet.Planet, fabric string, limit int, headers ...string) string {
	var lost []string
	for since := ""; ; {
		page := p.Call("fra", fabric, fmt.Sprintf("GET /conflicts?limit=%d&since=%s", limit, since), headers...)
		result, _ := page.Get("result")
		if result.Len() > limit {
			p.Fatalf("a page of %d has %s", limit, result)
		}
		for _, c := range result.Items() {
			text := func(path ...string) string { v, _ := c.At(value.Path(path)); return v.Str() }
			lost = append(lost, text("collection")+"/"+text("path")+"="+text("lost", "value")+"@"+text("lost", "location"))
		}
		next, _ := page.Get("next")
		if since = next.Str(); since == "" {
			return strings.Join(lost, " ")
		}
	}
}

func TestLostMetadataIsInTheFeedOfItsFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		p.Call("fra", "_system", `POST /database {"name": "shop"}`)
		p.Call("fra", "_system", `POST /tenant {"name": "acme", "passwd": "a long password"}`)
		p.Call("fra", "shop", `POST /collection {"name": "c"}`)
		p.Call("fra", "shop", `POST /document/c {"_key": "k"}`)
		p.Eventually(func() error { return p.CatchUp("shop", "fra", "syd") })
		p.Pass(time.Minute)
		heal := p.Cut("fra", "syd")
		for _, at := range []string{"syd", "fra"} {
			for _, request := range []string{`PATCH /database/metadata {"metadata": {"owner": "$"}}`, `PATCH /document/c/k {"a": "$"}`,
				`PATCH /database/metadata {"metadata": {"team": "$"}}`, `PATCH /document/c/k {"b": "$"}`} {
				p.Call(at, "shop", strings.ReplaceAll(request, "$", at))
				p.Pass(time.Second)
			}
			p.Call(at, "_system", `PATCH /database/metadata {"metadata": {"operator": "`+at+`"}}`)
		}
		heal()
		p.Settle("_system", "shop")
		want := func(got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("the feed has %q, want %q", got, want)
			}
		}
		for _, limit := range []int{1, 2, 3, 100} {
			want(lostValues(p, "shop", limit), "/metadata.owner=syd@syd c/a=syd@syd /metadata.team=syd@syd c/b=syd@syd")
		}
		want(lostValues(p, "_system", 100), "/metadata.operator=syd@syd")

		ticket, _ := p.Call("fra", "shop", `POST /ticket {"roles": ["read"]}`).Get("ticket")
		want(lostValues(p, "shop", 100, "Authorization: bearer "+ticket.Str()), "c/a=syd@syd c/b=syd@syd")
		if other, _, err := p.Node("fra").MetadataConflicts("acme", "_system", ""); len(other) > 0 || err != nil {
			t.Errorf("another tenant gets %v, %v", other, err)
		}

		p.Call("fra", "_system", `DELETE /database/shop`)
		p.Pass(time.Minute)
		p.Call("fra", "_system", `POST /database {"name": "shop"}`)
		want(lostValues(p, "shop", 100), "")
	})
}
