package failovertest_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// deafScopes makes fra lose what others say about some scopes. Those lack a deputy there while their parent has one, so a wait in the
// wrong scope shows.
type deafScopes struct{ prefix atomic.Pointer[string] }

func (d *deafScopes) DropsFrame(location, _, scope string) bool {
	prefix := d.prefix.Load()
	return location == "fra" && prefix != nil && strings.HasPrefix(scope, *prefix)
}

func (*deafScopes) WrapCalls(_ string, handler mesh.CallHandler) mesh.CallHandler { return handler }
func (*deafScopes) WrapNet(_ string, network env.Net) env.Net                     { return network }
func (*deafScopes) WrapTransport(t dispatch.Transport) dispatch.Transport         { return t }

// deafen takes the deputies from the scopes with a prefix.
func (s *answerShop) deafen(prefix string) (heal func()) {
	s.deaf.prefix.Store(&prefix)
	return func() { s.deaf.prefix.Store(nil) }
}

// scopedCases run on a strong collection in shards or in a region. $k and $j are keys that exist, in different shards if there are any.
var scopedCases = []answerCase{
	{request: `GET /document/seats/$k`},
	{request: `GET /document/seats/$kno`, status: 404},
	{request: `HEAD /document/seats/$k`},
	{request: `PUT /document/seats?onlyget=true ["$k", "$j"]`},
	{request: `GET /collection/seats/count`, strong: true},
	{request: `GET /export/seats`, strong: true},
	{request: `POST /export {"query": "FOR d IN seats RETURN d"}`, strong: true},
	{request: `POST /cursor {"query": "FOR d IN seats RETURN d"}`, strong: true},
	{request: `POST /cursor {"query": "FOR d IN seats RETURN d", "batchSize": 1, "options": {"stream": true}}`, strong: true},
	{request: `POST /cursor {"query": "FOR d IN seats COLLECT WITH COUNT INTO n RETURN n"}`, strong: true},
	{request: `POST /cursor {"query": "FOR a IN seats LIMIT 1 FOR b IN seats FILTER b.n == a.n RETURN b"}`, strong: true},
	{request: `POST /cursor {"query": "RETURN DOCUMENT(CONCAT('seats/', NOOPT('$k')))"}`, strong: true},
	{request: `POST /cursor {"query": "FOR d IN seats FILTER ASSERT(d.n == 0, 'taken') RETURN d"}`, strong: true, status: 400},
	{request: `POST /cursor {"query": "RETURN ASSERT(DOCUMENT('seats/$k').n == 0, 'taken')"}`, strong: true, status: 400},
	{request: `POST /cursor {"query": "UPDATE '$k' WITH {n: 2} IN seats"}`},
	{request: `POST /cursor {"query": "INSERT {_key: '$k'} INTO seats"}`, status: 409},
	{request: `POST /document/seats {"_key": "$knew"}`},
	{request: `POST /document/seats {"_key": "$k"}`, status: 409},
	{request: `POST /document/seats [{"_key": "$knew"}, {"_key": "$jnew"}]`},
	{request: `PATCH /document/seats/$k {"n": 2}`},
	{request: `PATCH /document/seats [{"_key": "$k", "n": 2}, {"_key": "$j", "n": 2}]`},
	{request: `DELETE /document/seats/$k`},
	{request: `DELETE /document/seats/$kno`, status: 404},
	{request: `POST /batch/atomic {"operations": [{"op": "insert", "collection": "seats", "document": {"_key": "$knew"}}]}`},
	{request: `POST /import/seats {"data": [{"_key": "$knew"}], "details": true}`},
	{request: `POST /queue/device-$n {"pin": "$pin", "entries": [{"seq": 1, "writes": [{"op": "insert", "collection": "seats", "document": {"_key": "$knew"}}]}]}`},
	{request: `PUT /files/seats/$k/photo bytes`},
	{request: `GET /files/seats/$k/none`, status: 404},
	{request: `POST /functions/insert/call {"key": "$knew"}`},
	{request: `POST /functions/readStrong/call {"key": "$k"}`},
	{request: `POST /functions/refuse/call {"key": "$k"}`, status: 422},
	{request: `POST /functions/act/call {"key": "$knew"}`},
	{request: `POST /functions/act/call {"key": "$k"}`, status: 422},
	{request: `POST /transaction {"collections": {"write": "seats"}, "action": "function () { require('@arangodb').db.seats.insert({_key: '$knew'}) }"}`},
}

// askScoped sends scopedCases through a location, first while the scopes at fra lack their deputies.
func (s *answerShop) askScoped(prefix string, entries ...string) {
	key := func(round string, i int) string { return fmt.Sprintf("%s%s-%d", prefix, round, i) }
	rounds := append([]string{"back"}, entries...)
	for _, round := range rounds {
		var documents []string
		for i := range 2 * len(scopedCases) {
			documents = append(documents, fmt.Sprintf(`{"_key": %q, "n": 1}`, key(round, i)))
		}
		s.call(`POST /document/seats [` + strings.Join(documents, ",") + `]`)
	}
	s.deploy("insert", "", `export default (e, db) => { db.insert('seats', {_key: e.key}) }`)
	s.deploy("readStrong", "", `export default (e, db) => { db.consistency('strong'); return db.get('seats', e.key) }`)
	s.deploy("refuse", "", `export default (e, db) => { db.consistency('strong'); throw new Error(db.get('seats', e.key).n) }`)
	s.deploy("act", `"action": true,`, `export default async (e, db) => { db.insert('seats', {_key: e.key}) }`)
	s.Settle("shop")
	pin := answerText(s.call(`POST /queue/device-0 {}`), "pin")
	askAll := func(round, deadline string, check func(answerCase, answerReply) bool) {
		var requests sync.WaitGroup
		for i, c := range scopedCases {
			headers := []string{deadline}
			if c.strong {
				headers = append(headers, answerStrong)
			}
			requests.Go(func() {
				request := strings.NewReplacer("$k", key(round, 2*i), "$j", key(round, 2*i+1), "$n", round, "$pin", pin).Replace(c.request)
				if reply := s.ask(request, headers...); !check(c, reply) {
					s.Errorf("at %s, %s: %d %.300s", s.entry, request, reply.status, reply.body)
				}
			})
		}
		requests.Wait()
	}
	heal := s.deafen("shop.")
	for _, s.entry = range entries {
		askAll(s.entry, answerSoon, func(_ answerCase, r answerReply) bool { return r.isWithheld() })
	}
	heal()
	s.Network.HealAll()
	askAll("back", "Selvedge-Deadline: 30s", func(c answerCase, r answerReply) bool {
		return r.status == max(c.status, http.StatusOK) && !r.namesDeputy()
	})
}

func TestPromisedOperationsInShardsWaitForTheShardsDeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerShopAt(t, "fra", "lon", "iad")
		s.call(`POST /collection {"name": "seats", "placement": {"shardBy": "_key", "shards": 2}, "strong": {"home": "collection"}}`)
		s.Failover(answerNever, "shop", "shop.s1of2", "shop.s2of2")
		s.askScoped("", "fra")
	})
}

// syd is outside the region, and reaches it only at fra.
func TestPromisedOperationsInARegionWaitForTheRegionsDeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerNewShop(t)
		s.call(`POST /regions {"name": "eu", "locations": ["fra", "lon", "iad"], "outside": "forward"}`)
		s.call(`POST /collection {"name": "seats", "placement": {"by": "_key"}, "strong": {"home": "collection"}}`)
		s.Failover(answerNever, "shop", "shop.eu")
		s.Cut("syd", "lon")
		s.Cut("syd", "iad")
		s.askScoped("eu:", "fra", "syd")
	})
}

// keyInShard returns a key that belongs to the first or second of two shards.
func keyInShard(shard int, prefix string) string {
	for i := 0; ; i++ {
		key := fmt.Sprint(prefix, i)
		if name, _ := (&region.Placement{ShardBy: "team", Shards: 2}).RegionOfValue(value.String(key)); name == region.ShardName(shard, 2) {
			return key
		}
	}
}

// A failover of another shard can undo the row that causes a refusal, so the refusal waits for a deputy of that shard.
func TestRefusalByAnotherShardWaitsForThatShardsDeputy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := answerShopAt(t, "fra", "lon", "iad")
		s.call(`POST /collection {"name": "users", "placement": {"shardBy": "team", "shards": 2}, "invariants": {"unique": [["name"]]}}`)
		s.Failover(answerNever, "shop", "shop.s1of2", "shop.s2of2")
		insert := func(shard, name int) string {
			return fmt.Sprintf(`POST /document/users {"team": %q, "name": %d}`, keyInShard(shard, "t"), name)
		}
		const names = 8 // so that each shard is the registrar of some
		for name := range names {
			s.call(insert(1, name))
		}
		heal := s.deafen("shop.s1of2")
		for name := range names {
			if reply := s.ask(insert(2, name), answerSoon); !reply.isWithheld() {
				t.Errorf("name %d: %v", name, reply)
			}
		}
		heal()
		s.want(s.ask(insert(2, 0)), 409)
	})
}
