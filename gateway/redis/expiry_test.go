package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestReadersOfDocumentsFollowExpiriesInAPartition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		fra.Expect("HSET h f v; EXPIRE h 60; SET s v EX 60", "1; 1; OK")
		const values = "FOR d IN redis0 FILTER d.value == 'v' RETURN {key: d.key}"
		p.Call("fra", "_system", fmt.Sprintf(`POST /collection {"name":"m","materialized":%q}`, values))
		p.Settle("_system")
		live := p.Client("lon", "_system").Live(client.Query{Text: values}, 0)
		defer func() { _ = live.Close() }()
		field := rediskey.Names{Key: "h", Type: rediskey.Hash, Member: "f"}.ID().AppendKey(nil)
		expect := func(rows int, documents int64) {
			t.Helper()
			for ctx := p.Ctx(); ; {
				result, err := live.Next(ctx)
				if p.Must(err); len(result) == rows {
					break
				}
			}
			p.Await("the materialized rows", func() bool { return p.Query("lon", "_system", "RETURN LENGTH(m)") == fmt.Sprintf("[%d]", rows) })
			count, _ := p.Call("lon", "_system", "GET /collection/redis0/count").Get("count")
			_, err := p.Try("lon", "_system", "GET /document/redis0/"+string(field))
			if n, _ := count.Int64(); n != documents || (err == nil) != (rows > 0) {
				t.Errorf("%d documents are counted, want %d; reading the field: %v", n, documents, err)
			}
		}
		expect(2, 3)

		heal := p.Cut("fra", "lon")
		fra.Expect("PERSIST h", "1")
		p.Pass(61 * time.Second)
		lon.Expect("DBSIZE", "0")
		expect(0, 0)
		heal()
		expect(1, 2)
	})
}

func TestEvictedLocationReportsAKeyThatItAloneHadExtended(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		p.Must(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "lon"}, false))
		p.Await("lon has the fabric", func() bool { _, err := p.Try("lon", "shop", "GET /collection"); return err == nil })
		p.Settle("_system", "shop")
		fra, lon := logIn(p, "fra", "shop:apikey "+rootKey), logIn(p, "lon", "shop:apikey "+rootKey)
		fra.Expect("HSET h f v; EXPIRE h 60", "1; 1")
		p.Settle("shop")

		heal := p.Cut("fra", "lon")
		lon.Expect("PERSIST h", "1")
		p.Pass(30 * time.Second)
		p.Must(p.Node("fra").Evict(p.Ctx(), "demo", "shop", "lon"))
		p.Pass(time.Minute)
		heal()
		p.Await("lon has given up its copy", func() bool { _, err := p.Node("lon").Fabric("demo", "shop"); return err != nil })
		p.Must(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "lon"}, false))
		p.Await("lon lists the field", func() bool {
			conflicts, err := p.Try("lon", "shop", "GET /conflicts")
			return err == nil && strings.Contains(conflicts.String(), `"member":"f"`)
		})
	})
}

func TestExtensionJustBeforeTheExpiryDisturbsNoWatch(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		c := logIn(withRedis(t, "fra"), "fra", rootKey)
		for range 5 { // at different times between two rounds of upkeep
			c.Expect("HSET h a 1; PEXPIRE h 50", "1; 1")
			c.Expect("PEXPIRE h 90000; WATCH h", "1; OK")
			time.Sleep(560 * time.Millisecond)
			if c.Expect("MULTI; HGET h a", "OK; QUEUED"); !strings.Contains(c.Do("EXEC"), "1") {
				t.Error("EXEC has failed")
			}
			c.Expect("DEL h", "1")
		}
	})
}

func TestDocumentsOfAKeyShareItsHomeAndEndWithIt(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /collection {"name":"redis0","strong":true}`)
		p.Settle("_system")
		logIn(p, "lon", rootKey).Expect("HSET h a 1; PEXPIRE h 5000", "1; 1")
		member := string(rediskey.Names{Key: "h", Type: rediskey.Hash, Member: "a"}.ID().AppendKey(nil))
		if home := p.Call("lon", "_system", "GET /home/redis0/"+member); !strings.Contains(fmt.Sprint(home), "lon") {
			t.Errorf("the home of a member is %v", home)
		}
		time.Sleep(5 * time.Second)
		if _, err := p.Try("lon", "_system", "GET /document/redis0/"+member); !strings.Contains(fmt.Sprint(err), "document not found") {
			t.Errorf("an expired member gives %v", err)
		}
	})
}
