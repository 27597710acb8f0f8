package node_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestFunctionsAndRequestsReplaceTheGroupOfAKey(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, "POST /kv/c", `PUT /kv/c/value [{"_key":"a","value":1,"groupID":"g"},{"_key":"b","value":1,"groupID":"g"}]`,
			`PUT /kv/c/value [{"_key":"a","value":2}]`,
			`PUT /functions/f {"code":"export default (e, db, {kv}) => { kv.set('c', 'b', 2); kv.set('c', 'new', 1, {groupID: 'g'}) }"}`)
		expectContains(t, sendAll(p, "fra", "POST /functions/f/call {}", "GET /kv/c/keys?groupID=g"), `["new"]`)
	})
}

// A rename is an update, so it merges with a removal as any other does.
func TestLaterRenameOfAGroupWinsOverItsRemoval(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, "POST /kv/c", `PUT /kv/c/value [{"_key":"a","value":1,"groupID":"g"},{"_key":"b","value":1,"groupID":"h"}]`)
		inOrder := func(location string, requests ...string) {
			sendAll(p, location, requests...)
			f := p.Fabric(location, "_system")
			written := f.Seen().At(f.Status().Self).Millis()
			p.Await("a later millisecond", func() bool { return time.Now().UnixMilli() > written })
		}
		inOrder("fra", "DELETE /kv/c/groups?groupID=g")
		inOrder("tok", `PUT /kv/c/groupID {"oldGroupID":"g","newGroupID":"i"}`, `PUT /kv/c/groupID {"oldGroupID":"h","newGroupID":"i"}`)
		inOrder("fra", "DELETE /kv/c/groups?groupID=h")
		p.Network.HealAll()
		awaitWrites(p, "fra", "tok")
		awaitWrites(p, "tok", "fra")
		for _, location := range []string{"fra", "tok"} {
			expectContains(t, sendAll(p, location, "GET /kv/c/keys?groupID=i"), `["a"]`)
		}
	})
}
