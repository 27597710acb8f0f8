package layouts

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The other locations are still joining the fabric when it gets its regions and shards.
func TestPlacementInANewFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		u := startUser(t, "by-field")
		for i, request := range []string{
			`/regions {"name":"au","locations":["syd"]}`,
			`/collection {"name":"carts","placement":{"shardBy":"user","shards":2}}`,
		} {
			path := fmt.Sprintf("/_fabric/new%d/_api", i)
			if err := u.require(fmt.Sprintf(`POST /_fabric/_system/_api/database {"name":"new%d"}`, i), "POST "+path+request); err != nil {
				t.Fatal(err)
			}
			u.expect(t, 200, `"syd"`, "GET "+path+"/regions")
		}
	})
}
