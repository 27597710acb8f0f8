package node_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Another location and its feeds see nothing of a staged collection under the final name, until it is published.
func TestStagedCollectionIsPublishedAtOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "syd")
		syd := p.Fabric("syd", "shop")
		ordered, err := fabric.NewOrderedFeed(syd, "start", "c")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"c.staged-abandoned", "c.staged-new", "c", "d.staged-new"} {
			shopRequest(p, "fra", "POST", "/collection", `{"name":"`+name+`"}`)
			shopRequest(p, "fra", "POST", "/document/"+name, `{"_key":"`+name+`"}`)
		}
		awaitStatus(p, 409, "fra", "PUT", "/collection/c.staged-new/rename", `{"name":"c"}`)
		awaitStatus(p, 404, "fra", "PUT", "/collection/c.staged-abandoned/rename", `{"name":"c","replace":true}`)
		same(t, p.Fabric("fra", "shop"), syd)
		if c, _ := syd.Collection("c.staged-new"); c.Key() != "c/4" || c.Extra["stagedUntil"] == "" || c.Extra[schema.ExtraMovedTo] != c.Name {
			t.Errorf("stored as %s with %v", c.Key(), c.Extra)
		}
		now, _ := fabric.ParseToken("now")
		feed, err := syd.Changes(now, "")
		if err != nil {
			t.Fatal(err)
		}
		shopRequest(p, "fra", "PUT", "/collection/c.staged-new/rename", `{"name":"c","replace":true}`)
		shopRequest(p, "fra", "PUT", "/collection/d.staged-new/rename", `{"name":"d"}`)
		var seen []string
		for len(seen) < 3 {
			m, err := feed.Next(p.Ctx())
			if err != nil {
				t.Fatal(seen, err)
			}
			for _, c := range m.Changes {
				seen = append(seen, c.Collection+"/"+c.Key)
			}
		}
		if fmt.Sprint(seen) != "[c/ c/c.staged-new d/d.staged-new]" || has(t, syd, "c", "c") {
			t.Errorf("the feed has %v, want the drop and then the published documents", seen)
		}
		if m, err := ordered.Next(p.Ctx()); err != nil || m.Changes[0].Key != "c" {
			t.Errorf("the ordered feed begins with %+v, %v", m, err)
		}
		if m, err := ordered.Next(p.Ctx()); fabric.CodeOf(err) != fabric.HistoryGone {
			t.Errorf("at the publication, the ordered feed has %+v, %v", m, err)
		}
		same(t, p.Fabric("fra", "shop"), syd)
	})
}
