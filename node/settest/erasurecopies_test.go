package settest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// The set purges the region's departed copy while one of its machines is no member.
func TestReceiptCoversAMachineThatWasTakenBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "fra/a2"), "eu")
		s.Add("fra/b1")
		s.insert("on-removed-machine")
		s.awaitFiles("fra/a2", "on-removed-machine", true)
		s.await("DELETE /machines/a2")
		s.Move("shop.eu", "fra/b")
		s.awaitFiles("fra/a1", "on-removed-machine", false)
		s.await(erasureOf("eu:nobody"), `"complete":true`, `"removedMachines":["fra/a2"]`)
		s.await("PUT /machines/" + s.Find("fra/a2")[0].Config.Machine.Listen + "?set=a")
		s.erase("on-removed-machine")
	})
}

// An open transaction delays the purge of set a, which follows that of set b.
func TestReceiptNamesAMachineThatWasTakenBackDuringThePurge(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.Add("fra/b1", "fra/b2")
		s.insert("in-salvage")
		s.writeSalvage("fra/b1", "in-salvage")
		s.writeSalvage("fra/b2", "in-salvage")
		s.await("DELETE /machines/b2")
		s.await(`POST /collection {"name": "c"}`)
		id := field(s.await(`POST /transaction/begin {"collections": {"read": ["c"]}}`), "result", "id").Str()
		s.await(erasureOf("eu:in-salvage"))
		s.awaitFiles("fra/b1", "in-salvage", false)
		s.await("PUT /machines/" + s.Find("fra/b2")[0].Config.Machine.Listen + "?set=b")
		s.await("DELETE /transaction/" + id)
		if receipt := s.await(erasureOf("eu:in-salvage"), `"complete":true`).String(); !strings.Contains(receipt, "fra/b/b2") {
			s.Must(s.checkFiles("", "in-salvage", false))
		}
	})
}

// An erasure reaches only the copies that a set has, or lists as departed. Any of them can be a parent with values of a region.
func TestSetPurgesEachCopyThatItDeletes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := erasureShop{testplanet.New(t, "fra/a1", "fra/b1")}
		backupPlanet(s).create("shop", "b")
		s.await(`POST /document/c?waitForSync=true {"text": "in-deleted-copy"}`)
		s.awaitFiles("fra/b", "in-deleted-copy", true)
		s.Call("fra/a1", "_system", "DELETE /database/shop")
		s.awaitFiles("fra/b", "in-deleted-copy", false)
	})
}

// Nothing in a salvage file of the parent says whose values a pipeline has joined.
func TestReceiptWaitsForASalvageFileOfTheParent(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.Add("fra/b1")
		s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
		ana := field(s.await(`POST /document/users {"_key": "ana", "mail": "ana-joined"}`), "_key").Str()
		s.await(`POST /streams/visits?global=true {}`)
		s.await(`PUT /pipelines/mails {"text": "CREATE STREAM visits (user STRING); CREATE TABLE users (_key STRING, mail STRING); ` +
			`CREATE SINK lines WITH (type = 'log') (mail STRING); INSERT INTO lines SELECT u.mail AS mail FROM visits AS v JOIN users AS u ON v.user == u._key;"}`)
		s.await(`POST /streams/visits/messages [{"value": {"user": "ana"}}]`)
		s.await("GET /streams/mails-log/messages?after=earliest", "ana-joined")
		const name = "salvage-demo-shop-g1-1.jsonl"
		file := filepath.Join(s.Find("fra/b1")[0].Config.Data, name)
		s.Must(os.WriteFile(file, []byte(`{"changes": [{"collection": "mails-log", "kind": "messages", "value": [{"payload": "ana-joined"}]}]}`+"\n"), 0o600))
		s.await(erasureInShard(ana), `"complete":false`, "the global stream mails-log has messages")
		s.await("DELETE /streams/mails-log?global=true")
		s.Eventually(func() error {
			if field(s.await(erasureInShard(ana)), "result", "complete").Bool() {
				t.Fatal("the receipt is complete beside the salvage file")
			}
			return replyHas(s.Planet, "fra/a1", "shop", erasureInShard(ana), name)
		})
		s.Must(os.Remove(file))
		s.await(erasureInShard(ana), `"complete":true`)
		s.Must(s.checkFiles("", "ana-joined", false))
	})
}

// The backup of set b has a passive copy from before an erasure, which the included one replaces.
func TestRestorePurgesTheCopyThatAnIncludedScopeReplaces(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.Add("fra/b1")
		s.insert("in-passive-copy")
		s.pauseMove("b", "copying", false)
		s.awaitFiles("fra/b", "in-passive-copy", true)
		older := backupPlanet(s).backUp("fra/a1")
		s.erase("in-passive-copy")
		r := node.Restorer{Backup: backupPlanet(s).backUp("fra/a1"), Set: "b", Data: t.TempDir(), Include: []string{"shop.eu"}}
		s.Must(os.RemoveAll(filepath.Join(r.Backup, "b")))
		s.Must(os.Rename(filepath.Join(older, "b"), filepath.Join(r.Backup, "b")))
		_, err := r.Run(s.Ctx())
		s.Must(err)
		if found, err := canary.Search(r.Data, "in-passive-copy"); err != nil || len(found) > 0 {
			t.Errorf("the restored folder has %v: %v", found, err)
		}
	})
}
