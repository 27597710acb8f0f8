package apptest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const (
	failoverAfter = 30 * time.Second // the least that users may set
	failoverSeats = 30               // few enough that buyers need the rights of the lost location
	otherLocation = "syd"

	failoverFunction = `export default (event, db, { timers, trigger }) => {
  if (trigger.type === 'timer') return db.insert('alarms', { name: event.value })
  if (event.kind === 'timer') return timers.after(3000, event.id)
  if (event.kind === 'increment') {
    const n = db.get('strong', 'tally').n + 1
    db.update('strong', 'tally', { n })
    return { n }
  }
  db.update('shows', 'gala', { seats: db.get('shows', 'gala').seats - 1 })
  db.insert('tickets', { name: event.id })
}`
)

// The increment comes last, so that no other location is likely to take over the tally just before the loss.
var failoverKinds = []string{"timer", "bid", "seat", "name", "increment"}

// TestFailoverWithoutAnOperator loses the one of five processes that has declared everything, while clients write at all of them.
// That is an ordinary member, the anchor, or a member together with the anchor, which lies in its area.
func TestFailoverWithoutAnOperator(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	for _, lost := range [][]string{{"nyc"}, {"fra"}, {"nyc", "fra"}} {
		var planets sync.WaitGroup // the planets mostly wait, so they share one slot of -parallel
		for _, way := range failoverWays {
			planets.Go(func() {
				t.Run(strings.Join(lost, " and ")+" "+way.name, func(t *testing.T) { openFailoverShop(t, lost).survive(way.lose) })
			})
		}
		planets.Wait()
	}
}

var failoverWays = []struct {
	name string
	lose func(*failoverShop) (restore func())
}{
	{"frozen", func(s *failoverShop) func() {
		signal := func(signal syscall.Signal) {
			for _, name := range s.lost {
				must(s.t, s.runs[name][0].cmd.Process.Signal(signal))
			}
		}
		signal(syscall.SIGSTOP)
		return func() { signal(syscall.SIGCONT) }
	}},
	{"killed", func(s *failoverShop) func() {
		for _, name := range s.lost {
			s.runs[name][0].kill()
		}
		return func() {
			for _, name := range s.lost {
				s.launch(name)
			}
		}
	}},
	{"cut off", func(s *failoverShop) func() {
		s.tap.isolate(s.lost...)
		return s.tap.heal
	}},
}

type failoverShop struct {
	*tappedPlanet
	lost    []string // the first has declared everything; the anchor is fra
	clients sync.WaitGroup
	bids    atomic.Int64 // the last amount that was bid

	mu           sync.Mutex
	acknowledged map[string][]string // the ids of requests, by kind
	tallies      []int               // what the increments returned
	highestBid   int64
}

func openFailoverShop(t *testing.T, lost []string) *failoverShop {
	var area []string
	if len(lost) > 1 {
		area = lost
	}
	s := &failoverShop{tappedPlanet: startTappedLocations(t, []string{"fra", "lon", "nyc", "sao", otherLocation}, area...), lost: lost, acknowledged: map[string][]string{}}
	for _, name := range s.names {
		s.await(name, "fra", "GET /datacenter/all")
	}
	s.do("fra", `POST /database {"name": "shop"}`)
	if slices.Contains(lost, "fra") {
		s.do("fra", `PUT /mesh/voters {"locations": ["fra", "sao", "syd"]}`)
	}
	s.prefix = "/_fabric/shop"
	for _, name := range s.names {
		s.await(`"result":[1]`, name, `POST /cursor {"query": "RETURN 1"}`)
	}
	s.do("fra", fmt.Sprintf(`PUT /database/failover {"afterMs": %d}`, failoverAfter.Milliseconds()))
	s.awaitMembers("up")
	for _, name := range []string{"notes", "products", "alarms", "ticks", "tickets"} {
		s.do(s.lost[0], fmt.Sprintf(`POST /collection {"name": %q}`, name))
	}
	s.do(s.lost[0], `POST /collection {"name": "strong", "strong": true}`,
		`POST /collection {"name": "shows", "crdt": {"seats": {"type": "counter", "min": 0}}}`,
		`POST /collection {"name": "users", "invariants": {"unique": [["name"]]}}`,
		`POST /collection {"name": "lots", "invariants": {"increasing": ["bid"]}}`,
		"PUT /functions/act "+jsonText(object{"code": failoverFunction}),
		`PUT /functions/tick {"schedule": "every 5s", "code": "export default (event, db) => db.insert('ticks', { due: event.value.scheduledAt })"}`,
		`POST /document/products {"_key": "tea", "price": 2}`, fmt.Sprintf(`POST /document/shows {"_key": "gala", "seats": %d}`, failoverSeats),
		`POST /document/strong {"_key": "tally", "n": 0}`, `POST /document/strong {"_key": "order", "state": "open"}`,
		`POST /document/lots {"_key": "vase", "bid": 1}`, `POST /document/lots {"_key": "clock", "bid": 0}`)
	for _, name := range s.names {
		s.await(`"bid"`, name, "GET /document/lots/clock")
	}
	return s
}

func (s *failoverShop) survive(lose func(*failoverShop) (restore func())) {
	ctx, stop := context.WithCancel(s.t.Context())
	defer s.clients.Wait()
	defer stop()
	s.startClients(ctx)
	wait(3 * time.Second)
	s.do(s.lost[0], `PATCH /document/lots/vase {"bid": 7}`, `PATCH /document/strong/order {"state": "reserved"}`)
	for _, kind := range failoverKinds { // the last answers of a location are the easiest to lose
		s.act(s.lost[0], kind, "last")
	}

	restore, lostAt := lose(s), time.Now()
	s.awaitMembers("evicted")
	evicted := time.Since(lostAt)
	s.doJobs()
	s.t.Logf("evicted %v after the loss, all jobs done after %v", evicted, time.Since(lostAt))

	s.clients.Go(s.wantFreshStrongRead)
	wait(time.Second) // so that a frozen process finds the read in its socket
	restoredAt := time.Now()
	restore()
	s.awaitMembers("up")
	s.t.Logf("a member again after %v", time.Since(restoredAt))
	stop()
	s.clients.Wait()
	for _, kind := range failoverKinds {
		s.act(s.lost[0], kind, "returned")
	}
	s.checkAnswers()
	s.awaitEqualDigests()
}

// awaitMembers waits until failover is on, with voters if the anchor is to be lost; the lost locations are in a state; and all others are up.
func (s *failoverShop) awaitMembers(lost string) {
	s.t.Helper()
	want := map[string]string{}
	for _, name := range s.names {
		want[name] = "up"
	}
	for _, name := range s.lost {
		want[name] = lost
	}
	losesAnchor := slices.Contains(s.lost, "fra")
	survivor := at(s.t, s.rest("lon").port).InFabric("shop")
	untilWithin(s.t, failoverAfter+patience, fmt.Sprint("failover with ", want), func() string {
		scopes, err := survivor.Failover(s.t.Context())
		if err != nil {
			return err.Error()
		}
		got := map[string]string{}
		for _, m := range scopes[0].Members {
			got[m.Name] = m.State
		}
		if scopes[0].State != "on" || !losesAnchor && scopes[0].Anchor != "fra" || losesAnchor != (len(scopes[0].Voters) > 0) || !maps.Equal(got, want) {
			return jsonText(scopes[0])
		}
		return ""
	})
}

// mustRepeat reports whether a reply leaves the outcome of a request open.
func mustRepeat(r restReply) bool {
	return r.status == 0 || r.status >= 500 || strings.Contains(r.body, `"write-conflict"`)
}

// repeat sends a request with one idempotency key until it has a final answer, which may take the whole absence of a location.
func (s *failoverShop) repeat(location, key, request string) restReply {
	for began := time.Now(); ; wait(min(100*time.Millisecond+time.Since(began)/2, 3*time.Second)) {
		r := s.send(location, request, "Idempotency-Key", key)
		if !mustRepeat(r) || time.Since(began) > failoverAfter+3*patience || s.t.Failed() {
			return r
		}
	}
}

// do makes requests that must succeed.
func (s *failoverShop) do(location string, requests ...string) {
	s.t.Helper()
	for _, request := range requests {
		if r := s.repeat(location, request[:min(len(request), 100)], request); !r.ok() {
			s.t.Fatalf("%s at %s: %v", request, location, r)
		}
	}
}

// startClients starts one client for each kind at each location, so that a request that waits does not hold up other kinds.
func (s *failoverShop) startClients(ctx context.Context) {
	const pause = 6 * time.Second
	for i, location := range s.names {
		for j, kind := range failoverKinds {
			s.clients.Go(func() {
				next := pause * time.Duration(j*len(s.names)+i) / time.Duration(len(s.names)*len(failoverKinds))
				for round := 0; ; round++ {
					select {
					case <-ctx.Done():
						return
					case <-time.After(next):
						s.act(location, kind, fmt.Sprint(round))
						next = pause
					}
				}
			})
		}
	}
}

// act makes one request and records its answer. All locations compete for the name of a round.
func (s *failoverShop) act(location, kind, round string) {
	id := kind + "-" + location + "-" + round
	request, refusal, bid := "POST /functions/act/call "+jsonText(object{"kind": kind, "id": id}), "", int64(0)
	switch kind {
	case "seat":
		refusal = "out-of-bounds"
	case "name":
		request, refusal = "POST /document/users "+jsonText(object{"name": round, "claim": id}), "unique"
	case "bid":
		bid = s.bids.Add(1)
		request, refusal = fmt.Sprintf(`PATCH /document/lots/clock {"bid": %d}`, bid), "not-raised"
	}
	r := s.repeat(location, id, request)
	if !r.ok() {
		if refusal == "" || mustRepeat(r) || !strings.Contains(r.body, refusal) {
			s.t.Errorf("%s: %v", id, r)
		}
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acknowledged[kind] = append(s.acknowledged[kind], id)
	s.highestBid = max(s.highestBid, bid)
	if kind == "increment" {
		var result struct{ N int }
		r.decode(&result)
		s.tallies = append(s.tallies, result.N)
	}
}

// doJobs does at another location what the lost one could block.
func (s *failoverShop) doJobs() {
	began := time.Now().UnixMilli()
	s.act(otherLocation, "timer", "job")
	s.act(otherLocation, "name", "job")
	s.awaitRows(otherLocation, "FOR u IN users FILTER u.name == 'job' RETURN 1", []int{1})
	s.await(`"reserved"`, otherLocation, "GET /document/strong/order", "Selvedge-Consistency", "strong")
	s.do(otherLocation, `POST /document/notes {"_key": "plain"}`, `PATCH /document/strong/order {"state": "paid"}`, `POST /document/strong {"_key": "new"}`)
	if r := s.await(`"final":true`, otherLocation, `PUT /document/lots/vase/seal?wait=true {"field": "bid"}`); !strings.Contains(r.body, `"value":7`) {
		s.t.Errorf("the seal lacks the last bid of the lost location: %v", r)
	}
	s.do(otherLocation, `PUT /collection/products/properties {"invariants": {"unique": [["price"]]}}`)
	s.await(`"active"`, otherLocation, "GET /collection/products/properties")
	application := client.Application{Client: at(s.t, s.rest(otherLocation).port).InFabric("shop")}
	_, err := application.Apply(s.t.Context(), client.ApplyRequest{Definition: []byte(
		`{"migrations": [{"name": "001", "language": "c8ql", "code": "FOR d IN products UPDATE d WITH {cents: d.price * 100} IN products"}]}`)})
	must(s.t, err)
	s.awaitRows(otherLocation, "FOR d IN products RETURN d.cents", []int{200})
	s.do(otherLocation, `POST /regions {"name": "south", "locations": ["sao", "syd"], "outside": "forward"}`,
		`POST /collection {"name": "people", "placement": {"by": "region"}}`, `POST /document/people {"_key": "kim", "region": "south"}`)
	s.await(`"_key":"plain"`, otherLocation, "GET /document/notes/plain", "Selvedge-Consistency", "stable")
	s.awaitRows(otherLocation, "FOR a IN alarms FILTER a.name == 'timer-"+otherLocation+"-job' RETURN 1", []int{1})
	s.awaitRows(otherLocation, fmt.Sprintf("FOR t IN ticks FILTER t.due >= %d LIMIT 1 RETURN 1", began), []int{1})
}

// wantFreshStrongRead checks the first answer of the lost location about a document that was changed without it.
func (s *failoverShop) wantFreshStrongRead() {
	var r restReply
	eventually(func() bool {
		r = s.send(s.lost[0], "GET /document/strong/order", "Selvedge-Consistency", "strong")
		return !mustRepeat(r)
	})
	if !strings.Contains(r.body, `"paid"`) {
		s.t.Errorf("the strong read at %s: %v, want the paid order", s.lost[0], r)
	}
}

func (s *failoverShop) awaitRows(location, query string, want any) {
	s.t.Helper()
	s.await(`"result":`+jsonText(want), location, "POST /cursor "+jsonText(object{"query": query}))
}

// checkAnswers waits until each location shows exactly what was acknowledged. The clients must have ended.
func (s *failoverShop) checkAnswers() {
	slices.Sort(s.tallies)
	for i, n := range s.tallies {
		if n != i+1 {
			s.t.Errorf("the increments returned %v, want each number once", s.tallies)
			break
		}
	}
	sold := len(s.acknowledged["seat"])
	if sold > failoverSeats {
		s.t.Errorf("%d of %d seats were sold", sold, failoverSeats)
	}
	for _, location := range s.names {
		for kind, query := range map[string]string{
			"seat": "FOR d IN tickets RETURN d.name", "name": "FOR d IN users RETURN d.claim", "timer": "FOR d IN alarms RETURN d.name",
		} {
			want := slices.Sorted(slices.Values(s.acknowledged[kind]))
			until(s.t, query+" at "+location, func() string {
				var got struct{ Result []string }
				r := s.send(location, "POST /cursor "+jsonText(object{"query": query, "batchSize": 1000}))
				r.decode(&got)
				if slices.Sort(got.Result); !r.ok() || !slices.Equal(got.Result, want) {
					return fmt.Sprintf("%d %v, want %v", r.status, got.Result, want)
				}
				return ""
			})
		}
		s.awaitRows(location, "FOR d IN shows RETURN d.seats", []int{failoverSeats - sold})
		s.awaitRows(location, "RETURN DOCUMENT('strong/tally').n", []int{len(s.tallies)})
		s.awaitRows(location, "FOR d IN lots SORT d._key RETURN d.bid", []int64{s.highestBid, 7})
		s.awaitRows(location, "FOR d IN users COLLECT name = d.name WITH COUNT INTO n FILTER n > 1 RETURN name", []string{})
		s.awaitRows(location, "FOR d IN ticks COLLECT due = d.due WITH COUNT INTO n FILTER n > 1 RETURN due", []string{})
		s.await(`"_key":"south:kim"`, location, "GET /document/people/south:kim")
	}
	for _, kind := range failoverKinds {
		s.t.Logf("%s: %d acknowledged", kind, len(s.acknowledged[kind]))
	}
}

func (s *failoverShop) awaitEqualDigests() {
	anchor := at(s.t, s.port).InFabric("shop")
	for _, location := range s.names[1:] {
		other := at(s.t, s.rest(location).port).InFabric("shop")
		until(s.t, "the digest at "+location, func() string {
			want, err := anchor.Digest(s.t.Context(), "")
			if err != nil {
				return err.Error()
			}
			if got, err := other.Digest(s.t.Context(), string(want.At)); err != nil || got.Digest != want.Digest {
				return fmt.Sprintf("%+v, %v, want %+v", got, err, want)
			}
			return ""
		})
	}
}
