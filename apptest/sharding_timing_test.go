package apptest

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

var (
	shardingRounds = flag.Int("sharding.rounds", 3, "the rounds of BenchmarkSharding")
	shardingRound  = flag.Duration("sharding.round", 10*time.Second, "how long each of its loads lasts in a round, after a third as much of warm-up")
	shardingRows   = flag.Int("sharding.rows", 2_000_000, "its orders, in whole hundred thousands")
)

const (
	ordersPerCustomer = 100
	orderCities       = 100
)

// BenchmarkSharding alternates between a server with plain collections and one with 16 shards. docs/internals/measurements.md defines the figures.
func BenchmarkSharding(b *testing.B) {
	servers := []*orderServer{startOrders(b, "plain", nil), startOrders(b, "sharded", object{"shardBy": "_key", "shards": 16})}
	alternate := func(name string, work func(s *orderServer, duration time.Duration) int64) {
		for range *shardingRounds {
			figures := object{}
			for _, s := range servers {
				figures[s.layout] = s.microsOf(work)
			}
			fmt.Println(jsonText(object{"name": name, "figures": figures}))
		}
	}
	alternate("lookup", (*orderServer).lookUp)
	alternate("group", sumByCity(`FOR o IN inserted COLLECT city = o.city AGGREGATE n = SUM(o.items) RETURN n`))
	alternate("join", sumByCity(`FOR o IN inserted FOR c IN customers FILTER c._key == o.customer COLLECT city = c.city AGGREGATE n = SUM(o.items) RETURN n`))
	alternate("insert", (*orderServer).insertOrders)
	alternate("unique", func(s *orderServer, duration time.Duration) int64 { return s.insert("accounts", duration) })
	for _, s := range servers {
		defer s.followTotal()()
	}
	alternate("live", func(s *orderServer, duration time.Duration) int64 {
		defer s.awaitTotal()
		return s.insertOrders(duration)
	})
}

// orderServer keeps its orders in the collection "inserted", which is counted after a kill.
type orderServer struct {
	*measuredServers
	layout  string
	lastRow atomic.Int64
	total   atomic.Value // of the live query, as JSON
}

func startOrders(b *testing.B, layout string, placement object) *orderServer {
	s := &orderServer{measuredServers: startMeasured(b, built, "fra"), layout: layout}
	for _, collection := range []object{{"name": "inserted"}, {"name": "customers"}, {"name": "accounts", "invariants": object{"unique": [][]string{{"email"}}}}} {
		if placement != nil {
			collection["placement"] = placement
		}
		s.post("/collection", collection)
	}
	batch := make([]string, 1000)
	for collection, rows := range map[string]int{"inserted": *shardingRows, "customers": *shardingRows / ordersPerCustomer} {
		for first := 0; first < rows; first += len(batch) {
			for i := range batch {
				batch[i] = orderText(first + i)
			}
			s.post("/document/"+collection+"?silent=true", "["+strings.Join(batch, ",")+"]")
		}
	}
	s.inserted = int64(*shardingRows)
	s.lastRow.Store(s.inserted)
	return s
}

func orderText(n int) string {
	return fmt.Sprintf(`{"_key":"%d","customer":"%d","city":"city-%03d","items":1,"email":"%x@example.org"}`,
		n, rand.IntN(*shardingRows/ordersPerCustomer), n%orderCities, rand.Uint64())
}

func (s *orderServer) microsOf(work func(*orderServer, time.Duration) int64) float64 {
	work(s, *shardingRound/3)
	before := s.timesAtRest()[0]
	requests := work(s, *shardingRound)
	if s.b.Failed() {
		s.b.FailNow()
	}
	return float64((s.timesAtRest()[0]-before)/time.Duration(requests)) / 1000
}

func (s *orderServer) lookUp(duration time.Duration) int64 {
	return floodWith(s.b, s.port, floodConnections, func(to []byte) []byte {
		return fmt.Appendf(to, "GET"+measuredPath+"inserted/%d"+measuredHead+"\r\n", rand.IntN(*shardingRows))
	}, duration)
}

func (s *orderServer) insert(collection string, duration time.Duration) int64 {
	return floodWith(s.b, s.port, floodConnections, func(to []byte) []byte {
		body := orderText(int(s.lastRow.Add(1)))
		return fmt.Appendf(to, "POST"+measuredPath+"%s"+measuredHead+"Content-Length: %d\r\n\r\n%s", collection, len(body), body)
	}, duration)
}

func (s *orderServer) insertOrders(duration time.Duration) int64 {
	n := s.insert("inserted", duration)
	s.inserted += n
	return n
}

// sumByCity returns a load that repeats a query, and checks that it has counted every order.
func sumByCity(query string) func(*orderServer, time.Duration) int64 {
	return func(s *orderServer, duration time.Duration) (runs int64) {
		for end := time.Now().Add(duration); time.Now().Before(end); runs++ {
			var reply struct{ Result []int64 }
			r := s.rest(0).send("POST", "/cursor", object{"query": query})
			r.decode(&reply)
			var sum int64
			for _, n := range reply.Result {
				sum += n
			}
			if len(reply.Result) != orderCities || sum != s.inserted {
				s.b.Fatalf("%s: %s", s.layout, r)
			}
		}
		return runs
	}
}

func (s *orderServer) followTotal() (stop func()) {
	ctx, stop := context.WithCancel(s.b.Context())
	live := s.client().Live(client.Query{Text: `FOR o IN inserted COLLECT AGGREGATE n = SUM(o.items) RETURN n`}, 0)
	go func() {
		defer live.Close()
		for {
			rows, err := live.Next(ctx)
			if err != nil {
				s.total.Store(err.Error())
				return
			}
			s.total.Store(jsonText(rows))
		}
	}()
	s.awaitTotal()
	return stop
}

func (s *orderServer) awaitTotal() {
	until(s.b, "the live total has every order", func() string { return describeMismatch(s.total.Load(), jsonText([]int64{s.inserted}), nil) })
}
