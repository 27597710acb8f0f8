package reshard

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func (l location) storedKey(collection, key string) string {
	l.Helper()
	_, rest, found := strings.Cut(l.try("GET /document/"+collection+"/"+key), `"_key":"`)
	if !found {
		l.Fatalf("%s/%s is missing", collection, key)
	}
	key, _, _ = strings.Cut(rest, `"`)
	return key
}

func erasureOf(name string) string {
	shard, _, _ := strings.Cut(name, ":")
	return fmt.Sprintf(`POST /regions/%s/erasures {"subject":%q}`, shard, name)
}

// erase returns when all names are closed.
func (l location) erase(name string) {
	l.Helper()
	for start := time.Now(); strings.Contains(l.try(erasureOf(name)), `"pending"`) && time.Since(start) < time.Minute; {
		l.Must(pause(l.Context()))
	}
}

func TestErasuresFollowCopies(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := firstOf(testplanet.New(t, "fra/a1", "fra/b1"))
		l.send(`POST /collection {"name":"p","placement":{"shardBy":"f","shards":2}}`, `POST /collection {"name":"other","placement":{"shardBy":"f","shards":2}}`,
			`POST /document/other {"_key":"shared","f":1}`)
		for _, id := range []string{"earlier", "exported", "changed", "old", "new", "shared", "dropped", "kept"} {
			l.send(fmt.Sprintf(`POST /document/p [{"_key":"%s","f":1},{"_key":"%[1]s:order","f":1}]`, id))
		}
		l.erase(l.storedKey("p", "earlier"))
		o := options("p", "")
		o.Shards = 4
		l.before("POST /document/p2", func() { l.erase(l.storedKey("p", "exported")) }).start(o)
		l.send(`PATCH /document/p/changed {"n":1}`)
		l.before("DELETE /document/p2", func() { l.erase(l.storedKey("p", "changed")) }).finish(o)
		l.erase(l.storedKey("p", "old"))
		l.erase(l.storedKey("p2", "new"))
		l.await(erasureOf(l.storedKey("p2", "shared")), "a collection that was not copied")
		l.erase(l.storedKey("other", "shared"))
		l.await(`GET /collection/p/count`, `"count":4`)
		erasureSparesMessages(l)

		o.Source, o.Target, o.Shards = "p2", "p3", 8
		l.finish(o)
		l.send(`DELETE /collection/p`, `DELETE /collection/p2`)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		receipt, err := client.Subjects{Client: l.client()}.AwaitErasure(ctx, l.storedKey("p3", "dropped"), true)
		if err != nil || len(receipt.Regions) != 1+2*4+4 { // each name in a shard of the dropped stream has aliases in the other three
			t.Errorf("%+v, %v", receipt, err)
		}
		l.await(`GET /collection/p3/count`, `"count":2`)
		for _, id := range []string{"earlier", "earlier:again", "exported", "changed", "old", "new", "shared", "dropped"} {
			l.expect(fmt.Sprintf(`POST /document/p3 {"_key":%q,"f":1}`, id), subjectErased)
		}
		fencesOtherLocation(l, l) // the fence travels between sets
	})
}

func TestErasureCoversJoinsWithADroppedShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := firstOf(testplanet.New(t, "fra"))
		deploy := func(name, options, output string) string {
			return fmt.Sprintf(`PUT /pipelines/%s {"text": "%s CREATE STREAM %[1]sIn (user STRING); CREATE TABLE p (_key STRING, mail STRING); `+
				`CREATE SINK lines WITH (type = 'log') (mail STRING); INSERT INTO joined SELECT u.mail AS mail FROM %[1]sIn AS c JOIN p AS u ON c.user == u._key; %[3]s;"}`,
				name, options, output)
		}
		l.send(`POST /collection {"name":"p","placement":{"shardBy":"_key","shards":2}}`, `POST /document/p {"_key":"ana","mail":"joined"}`,
			`POST /streams/globalIn?global=true {}`, `POST /streams/shardedIn?global=true {"placement":{"shardBy":"_key","shards":3}}`,
			deploy("global", "", "INSERT INTO lines SELECT mail FROM joined"), deploy("sharded", "@App:placement('key')", "INSERT INTO lines SELECT mail FROM joined"),
			`POST /streams/globalIn/messages [{"value":{"user":"ana"}}]`, `POST /streams/shardedIn/messages [{"key":"k","value":{"user":"ana"}}]`)
		l.await("GET /streams/global-log/messages?after=earliest", "joined")
		l.await("GET /pipelines/sharded", `"events":1`)
		shard, _, _ := strings.Cut(l.storedKey("p", "ana"), ":")
		o := options("p", "")
		o.Shards = 4
		l.finish(o)
		l.send("DELETE /regions/" + shard + "?force=true")
		erasure := strings.Replace(erasureOf(l.storedKey("p2", "ana")), "}", `,"now":true}`, 1)
		l.await(erasure, "the global stream global-log has messages")
		l.send("DELETE /streams/global-log?global=true")
		l.await(erasure, `"complete":true`)
		l.await(erasure, "s1of3")
	})
}

// The message has one of the new names, but is no copy.
func erasureSparesMessages(l location) {
	l.send(`POST /streams/calls?global=true {"placement":{"shardBy":"_key","shards":4}}`, `POST /streams/calls/messages [{"key":"s3of4:caller","value":"hello"}]`)
	l.await(erasureOf("s1of2:caller"), "has data in a stream")
	l.expect(`GET /streams/calls/messages?after=earliest`, "hello")
	l.send(`DELETE /streams/calls?global=true`)
}

func erasureWaitsForUnshardedSource(l location) {
	l.send(`POST /collection {"name":"global"}`, `POST /document/global {"_key":"ana"}`)
	l.finish(options("global", "_key"))
	erasure := erasureOf(l.storedKey("global2", "ana"))
	l.expect(erasure, "global was copied into shards")
	l.send(`DELETE /collection/global`)
	if reply := l.try(erasure); strings.Contains(reply, "was copied") {
		l.Error(reply)
	}
}

func TestReceiptCoversTheLogOfAnUnshardedSource(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		l := firstOf(testplanet.New(t, "fra", "nyc"))
		l.send(`POST /regions {"name":"s1of2","locations":["fra"],"outside":"forward"}`, `POST /regions {"name":"s2of2","locations":["fra"],"outside":"forward"}`,
			`POST /collection {"name":"p"}`, `POST /document/p [{"_key":"ana","mail":"removed@"},{"_key":"bea","mail":"dropped@"}]`)
		o := options("p", "_key")
		o.Shards = 2
		l.finish(o)
		l.send(`PUT /collection/p/properties {"readOnly":false}`)
		for _, c := range []struct{ key, mail, remedy string }{{"ana", "removed@", "DELETE /document/p/ana"}, {"bea", "dropped@", "DELETE /collection/p"}} {
			name := l.storedKey("p2", c.key)
			l.await(erasureOf(name), "p was copied into shards")
			l.send(c.remedy)
			l.await(erasureOf(name), "the log of the global collections has data from a collection that was copied")
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			_, err := client.Subjects{Client: l.client()}.AwaitErasure(ctx, name, true)
			cancel()
			l.Must(err)
			if files, err := canary.Search(l.Folder, c.mail); err != nil || len(files) > 0 {
				t.Errorf("%s is in %v, %v", c.mail, files, err)
			}
		}
	})
}
