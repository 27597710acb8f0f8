package settest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// spreadShop has the fabric shop in set c, and its two shards in sets a and b.
type spreadShop struct{ *testplanet.Planet }

func TestShardsApartFromTheirParent(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := spreadShop{testplanet.New(t, "fra/a1")}
		s.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
		const sharded = `"placement": {"shardBy": "_key", "shards": 2}}`
		for _, request := range []string{
			`POST /collection {"name": "rows", ` + sharded, `POST /collection {"name": "calls", ` + sharded, `POST /streams/events?global=true {` + sharded,
			`POST /collection {"name": "settings"}`, `POST /document/settings {"_key": "next", "key": "s2of2:y"}`,
			`PUT /functions/once {"strict": true, "code": "export default (_, db) => db.insert('calls', {_key: db.get('settings', 'next').key})._key"}`,
		} {
			s.Call("fra/a1", "shop", request)
		}
		s.callOnce()
		s.Call("fra/a1", "shop", `PATCH /document/settings/next {"key": "s1of2:x"}`)
		s.estimateShard()
		s.Add("fra/b1", "fra/b2", "fra/c1")
		s.Move("shop.s2of2", "fra/b")
		s.Move("shop", "fra/c")
		s.callOnce()
		s.repeatRemovals()
		s.restoreDefinition()
		s.importThroughMoves()
		s.splitWithoutParent()
		s.failWithoutShard()
	})
}

// callOnce must find its first result, although a second run would write the other shard.
func (s spreadShop) callOnce() {
	s.Helper()
	if got := s.Call("fra/a1", "shop", "POST /functions/once/call {}", "Idempotency-Key: once").Str(); got != "s2of2:y" {
		s.Errorf("the call has written %s", got)
	}
}

// repeatRemovals sends each repeat to a set that cannot find the row any more.
func (s spreadShop) repeatRemovals() {
	s.Call("fra/c1", "shop", `POST /collection {"name": "orders", "placement": {"shardBy": "user", "shards": 2}}`)
	for i := range 8 {
		s.Call("fra/c1", "shop", fmt.Sprintf(`POST /document/orders {"_key": "o%d", "user": "u%d"}`, i, i))
		for _, machine := range []string{"fra/a1", "fra/b2", "fra/c1", "fra/a1"}[i%2:] {
			s.Call(machine, "shop", fmt.Sprint("DELETE /document/orders/o", i), fmt.Sprint("Idempotency-Key: removal", i))
		}
	}
}

// estimateShard has a sample of the call for the size of a shard in another set.
func (s spreadShop) estimateShard() {
	shard, err := s.Fixture.Owner("fra").Fabric(tenant, "shop.s2of2")
	s.Must(err)
	var q scopelog.Query
	s.Must(json.Unmarshal([]byte(`{"Estimate": true, "Collections": ["calls"]}`), &q))
	for _, outsider := range []bool{false, true} {
		page, err := scopelog.Serve(s.Ctx(), call.Inbound{Ref: call.Ref{Region: "s2of2"}, Fabric: shard, Outsider: outsider}, q)
		if reply, _ := scopelog.Call.Reply.Encode(page); err != nil || strings.Contains(string(reply), `"Size":`) == outsider {
			s.Errorf("outsider %t: %s, %v", outsider, reply, err)
		}
	}
}

// restoreDefinition gives a shard a definition that the parent lacks, as after an eviction. It is a sample of the format between sets.
func (s spreadShop) restoreDefinition() {
	shard, err := s.Fixture.Owner("fra").Fabric(tenant, "shop.s1of2")
	s.Must(err)
	const version = "0000000000000001000000010000000000000000"
	s.Must(regionschema.Receive(s.Ctx(), shard, []byte(`[{"name": "kept", "generation": 1, "settings": {
		"`+version+` placement/{\"shardBy\":\"_key\",\"shards\":2}": "true"}}]`)))
	s.Eventually(func() error {
		_, err := s.Try("fra/c1", "shop", `POST /document/kept {"_key": "s2of2:y"}`)
		return err
	})
}

// importThroughMoves replaces the passive copy from which an import was begun.
func (s spreadShop) importThroughMoves() {
	body, upload := io.Pipe()
	request, err := http.NewRequestWithContext(s.Ctx(), http.MethodPost, s.URL("fra/a1")+"/_fabric/shop/_api/import?collection=kept", body)
	s.Must(err)
	request.Header.Set("Authorization", "apikey "+key)
	var importer sync.WaitGroup
	defer importer.Wait()
	defer upload.Close()
	importer.Go(func() {
		var text []byte
		reply, err := http.DefaultClient.Do(request)
		if err == nil {
			text, err = io.ReadAll(reply.Body)
			err = errors.Join(err, reply.Body.Close())
		}
		if err != nil || !strings.Contains(string(text), `"created":600`) {
			s.Errorf("import: %s, %v", text, err)
		}
	})
	for _, set := range []string{"fra/b", "fra/a", "fra/c"} {
		_, err := io.WriteString(upload, strings.Repeat(`{"text": "more than a buffer takes"}`+"\n", 200))
		s.Must(err)
		s.Move("shop", set)
	}
}

func (s spreadShop) splitWithoutParent() {
	s.Stop("fra/c1")
	for i, machine := range []string{"fra/a1", "fra/b1", "fra/b2"} {
		var rows, keys []string
		for n := range 8 {
			rows, keys = append(rows, fmt.Sprintf(`{"_key": "k%d-%d", "n": 1}`, i, n)), append(keys, fmt.Sprintf(`"k%d-%d"`, i, n))
		}
		s.Call(machine, "shop", "POST /document/rows ["+strings.Join(rows[:4], ",")+"]", "Idempotency-Key: "+machine)
		s.Call(machine, "shop", "POST /import?collection=rows "+strings.Join(rows[4:], "\n"))
		s.Call(machine, "shop", `POST /streams/events/messages [{"key": "x", "value": 1}, {"key": "y", "value": 2}]`)
		read := s.Call(machine, "shop", "PUT /document/rows?onlyget=true ["+strings.Join(keys, ",")+"]")
		count, _ := field(s.Call(machine, "shop", "GET /collection/rows/count"), "count").Int64()
		exported := field(s.Call(machine, "shop", "GET /export/rows?limit=0"), "result").Len()
		if strings.Count(string(value.AppendJSON(nil, read)), `"n":1`) != 8 || int(count) != 8*(i+1) || exported != int(count) {
			s.Errorf("at %s: count %d, exported %d, read %s", machine, count, exported, read)
		}
	}
	s.wantUnavailable("fra/a1", "set c", `POST /document/settings [{}]`, `POST /cursor {"query": "FOR d IN rows RETURN d"}`)
	s.Start("fra/c1")
}

func (s spreadShop) failWithoutShard() {
	s.Stop("fra/b")
	s.wantUnavailable("fra/a1", "set b", "GET /collection/rows/count", "GET /collection/rows/figures", `PUT /document/calls?onlyget=true ["x", "y"]`, "GET /export/rows", "GET /export/rows?format=jsonl",
		"GET /streams/events/messages?after=earliest", "GET /streams/once-faults/messages?after=earliest",
		`POST /cursor {"query": "FOR d IN rows RETURN d"}`, `POST /cursor {"query": "RETURN LENGTH(rows)"}`,
		`POST /cursor {"query": "RETURN DOCUMENT('calls/y')"}`, `POST /cursor {"query": "FOR a IN rows FOR b IN rows FILTER a.n == b.n RETURN 1"}`)
	const deadLetters = "/streams/events-work-DLQ"
	s.wantUnavailable("fra/a1", "set b", "POST "+deadLetters+`/subscriptions/audit/seek {"after": "earliest"}`, "POST "+deadLetters+"/clearbacklog/audit",
		"PUT "+deadLetters+"/subscriptions/audit {}", "DELETE "+deadLetters+"/subscriptions/audit")
	refuseRepeat(s.Planet, "fra/a1", "shop", "POST /functions/once/call {}", "once", "set b")
	s.Call("fra/a1", "shop", "POST /functions/once/call {}")
}

// wantUnavailable repeats a request whose deadline has passed for another reason. None may succeed.
func (s spreadShop) wantUnavailable(machine, set string, requests ...string) {
	var all sync.WaitGroup
	for _, request := range requests {
		all.Go(func() {
			var err error
			for _, deadline := range []string{"500ms", "2s", "8s"} {
				if _, err = s.Try(machine, "shop", request, "Selvedge-Deadline: "+deadline); err == nil {
					break
				}
				if strings.Contains(err.Error(), " 503 ") && strings.Contains(err.Error(), set) {
					return
				}
			}
			s.Errorf("%s without %s: %v", request, set, err)
		})
	}
	all.Wait()
}
