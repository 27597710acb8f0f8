package dispatchtest

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
)

// staleRoutes changes what an outsider has just used to route a read. The next read must see the change, even if the member lacks it.
func staleRoutes(t *testing.T, d *dataset) error {
	const row = `{"_key":"$a1","n":1}`
	c, read := d.connectTo(t, outsider), do(Get, docs, `"$a1"`, row)
	change := func(requests ...string) {
		for _, request := range requests {
			_, err := callAs(Login{Address: addressOf(d.planet, outsider, ""), Fabric: shop}, d.token, d.names.Replace(request))
			must(t, err)
		}
	}
	create := func(placement string) []string {
		return []string{`DELETE /collection/$docs`, `POST /collection {"name":"$docs","placement":` + placement + `}`}
	}
	for _, next := range []struct {
		requests []string
		want     errcode.Code
		lagging  replica
	}{
		{[]string{`PATCH /regions/eu {"outside":"refuse"}`}, errcode.OutsideRegion, replica{}},
		{create("null"), errcode.DocumentNotFound, replica{home, d.name, shop}},
		{create(`{"shardBy":"_key","shards":2}`), errcode.DocumentNotFound, replica{}},
		{[]string{`DELETE /key/$admin`}, errcode.Unauthorized, replica{}},
	} {
		change(append(create(d.placement("_key")), `PATCH /regions/eu {"outside":"forward"}`)...)
		d.awaitReplication(t)
		if err := c.checkAll(do(Insert, docs, row, `"$a1"`), read, read); err != nil {
			return err
		}
		resume := d.seams.stall(next.lagging)
		change(next.requests...)
		err := c.checkAll(read.wanting(string(next.want)))
		resume()
		if err != nil {
			return fmt.Errorf("after %s: %w", next.requests, err)
		}
		d.awaitReplication(t)
	}
	return nil
}
