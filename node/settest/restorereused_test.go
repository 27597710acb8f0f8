package settest

import (
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// restorerWithLists exports the erasures of shop, as the command line does.
func (p backupPlanet) restorerWithLists(regions ...string) node.Restorer {
	p.Helper()
	r := node.Restorer{Erasures: map[node.RegionName][]string{}}
	for _, name := range regions {
		var hashes []string
		for _, record := range field(p.Call("fra/a1", "shop", "GET /regions/"+name+"/erasures"), "result").Items() {
			if !field(record, "moved").Bool() {
				hashes = append(hashes, field(record, "record").Str())
			}
		}
		r.Erasures[node.RegionName{Tenant: tenant, Fabric: "shop", Region: name}] = hashes
	}
	lists, err := client.Subjects{Client: p.Client("fra/a1", "shop")}.DroppedErasures(p.Ctx())
	p.Must(err)
	for _, l := range lists { // they have no records here
		r.Dropped = append(r.Dropped, node.DroppedErasures{RegionName: node.RegionName{Tenant: tenant, Fabric: "shop", Region: l.Region}, Creations: l.Dropped})
	}
	return r
}

func TestRestoreSparesAMovedSubjectWhoseNameWasReused(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := backupPlanet{testplanet.New(t, "fra/a1", "fra/b1")}
		await := func(request string, texts ...string) {
			t.Helper()
			p.Eventually(func() error { return replyHas(p.Planet, "fra/a1", "shop", request, texts...) })
		}
		want := func(r node.Restorer, folder, region string, erased, undecided int) {
			t.Helper()
			got := map[string]node.RestoredRegion{}
			r.Backup, r.Set, r.Data, r.OnRegion = folder, "a", t.TempDir(), func(g node.RestoredRegion) { got[g.Region] = g }
			if _, err := r.Run(p.Ctx()); err != nil || got[region].Erased != erased || len(got[region].Undecided) != undecided {
				t.Errorf("%+v, want %d erased and %d undecided in %s: %v", got, erased, undecided, region, err)
			}
		}
		p.create("shop", "a")
		p.addPeople("a")
		await(`POST /document/people {"_key": "eu:cy", "region": "eu"}`)
		for _, name := range []string{"us", "uk"} {
			await(`POST /regions {"name": "` + name + `", "locations": ["fra"]}`)
			p.Move("shop."+name, "fra/a")
		}
		for subject, to := range map[string]string{"ana": "us", "bob": "us", "cy": "uk"} {
			await(`POST /regions/eu/moves {"subject": "eu:`+subject+`", "to": "`+to+`"}`, `"movedTo":"`+to)
		}
		beforeDrop := p.backUp("fra/a1")
		await("DELETE /regions/eu?force=true")
		await(`POST /regions {"name": "eu", "locations": ["fra"]}`)
		await(`POST /document/people {"_key": "eu:ana", "region": "eu"}`)
		afterDrop := p.backUp("fra/a1")
		await("DELETE /regions/uk?force=true")
		for _, subject := range []string{"ana", "bob", "cy"} {
			await(`POST /regions/eu/erasures {"subject": "eu:` + subject + `"}`)
		}
		p.wantRows("shop", "people", 1) // the first ana

		r := p.restorerWithLists("eu", "us")
		for _, folder := range []string{beforeDrop, afterDrop} {
			want(r, folder, "us", 1, 0)
			want(r, folder, "uk", 0, 1) // the erased cy may have been a second one, like ana
		}
		r.Dropped = nil
		want(r, afterDrop, "us", 1, 0)
		want(r, beforeDrop, "us", 1, 0) // nothing says that eu was created again
		r = p.restorerWithLists("eu")
		r.Dropped = nil
		want(r, beforeDrop, "us", 0, 2)
	})
}
