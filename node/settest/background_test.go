package settest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// busyShop is a fabric with each kind of background work and local state. The collections whose names begin with "sharded" have two
// shards, those with "local" are not replicated, and those with "global" are plain.
type busyShop struct {
	*testplanet.Planet
	machines []string
	requests atomic.Int64
	rounds   atomic.Int64 // of load that are complete
}

var busyKinds = []string{"local", "global", "sharded"}

// send repeats a request under one idempotency key, at one machine after another.
func (s *busyShop) send(format string, arguments ...any) (reply value.Value) {
	s.Helper()
	n := int(s.requests.Add(1))
	header := fmt.Sprint("Idempotency-Key: ", n)
	s.Eventually(func() (err error) {
		n++
		reply, err = s.Try(s.machines[n%len(s.machines)], "shop", fmt.Sprintf(format, arguments...), header)
		return err
	})
	return reply
}

func (s *busyShop) await(query string, want ...any) {
	s.Helper()
	s.Eventually(func() error {
		if got := field(s.send(`POST /cursor {"query": %q}`, query), "result").Items(); fmt.Sprint(got) != "["+strings.TrimSpace(fmt.Sprintln(want...))+"]" {
			return fmt.Errorf("%s: %v, want %v", query, got, want)
		}
		return nil
	})
}

// loseAWrite creates the fabric with a second location, which leaves it after a conflict.
func (s *busyShop) loseAWrite() (conflicts string) {
	s.Call("fra/a1", "_system", `POST /database {"name": "shop"}`)
	s.Call("fra/a1", "shop", `POST /collection {"name": "contested"}`)
	s.Eventually(func() error {
		_, err := s.Try("syd/a1", "shop", `POST /document/contested?overwriteMode=replace {"_key": "k"}`, "Selvedge-Durability: 2")
		return err
	})
	s.Eventually(func() error { // until it has its copy, syd forwards its writes
		defer s.Cut("fra", "syd")()
		_, err := s.Try("syd/a1", "shop", `PATCH /document/contested/k {"by": "syd"}`, "Selvedge-Deadline: 1s")
		s.Call("fra/a1", "shop", fmt.Sprintf(`PATCH /document/contested/k {"by": %d}`, s.requests.Add(1)))
		return err
	})
	s.Eventually(func() error {
		_, err := s.Try("fra/a1", "_system", `PUT /database/locations/shop {"locations": ["fra"]}`)
		if conflicts = field(s.Call("fra/a1", "shop", "GET /conflicts"), "result").String(); conflicts == "[]" {
			return fmt.Errorf("no conflict: %v", err)
		}
		return err
	})
	return conflicts
}

func (s *busyShop) declare(kind string) {
	options := map[string]string{"local": `"isLocal": true`, "global": `"isLocal": false`, "sharded": `"placement": {"shardBy": "_key", "shards": 2}`}[kind]
	streamOptions := map[string]string{"sharded": options}[kind]
	s.send(`POST /collection {"name": "%sRows", %s}`, kind, options)
	s.send(`POST /collection {"name": "%sEffects", %s}`, kind, options)
	s.send(`POST /collection {"name": "%sView", "materialized": "FOR d IN %[1]sRows COLLECT AGGREGATE n = SUM(d.n) RETURN {n}", "acrossRegions": %t}`, kind, kind == "sharded")
	s.send(`POST /streams/%sEvents?global=%t {%s}`, kind, kind != "local", streamOptions)
	for _, scope := range busySubscriptions(kind) {
		s.send(`PUT /streams/%sEvents/subscriptions/%s {"scope": %[2]q, "type": "key-shared", "after": "earliest"}`, kind, scope)
	}
	s.send(`PUT /functions/%sTrigger {"strict": true, "stream": "%[1]sEvents", "code": "export default (m, db) => { db.insert('%[1]sEffects', m.value) }"}`, kind)
	placement, table := "one", "TABLE"
	if kind == "local" {
		placement, table = "everywhere", "TABLE LOCAL"
	}
	s.send(`PUT /pipelines/%sSum {"text": %q}`, kind, fmt.Sprintf(`@App:language('2') @App:placement('%[2]s') CREATE STREAM %[1]sEvents (n LONG);
		CREATE %[3]s %[1]sTotal (_key STRING, n LONG); INSERT INTO %[1]sTotal SELECT 'all' AS _key, sum(n) AS n FROM %[1]sEvents;`, kind, placement, table))
}

func busySubscriptions(kind string) []string {
	if kind == "local" {
		return []string{"local"}
	}
	return []string{"local", "global"}
}

// load writes the numbers from 1 on to each collection and stream. The odd messages are delayed.
func (s *busyShop) load() (stop func()) {
	var stopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		pace := time.NewTicker(100 * time.Millisecond)
		defer pace.Stop()
		for n := int64(1); !stopped.Load(); n++ {
			due := (<-pace.C).UnixMilli() + n%2*1000
			for _, kind := range busyKinds {
				s.send(`POST /document/%sRows {"_key": "k%d", "n": %[2]d}`, kind, n)
				s.send(`POST /streams/%sEvents/messages [{"key": "k%d", "due": %d, "value": {"n": %[2]d}}]`, kind, n, due)
			}
			s.rounds.Store(n)
		}
	})
	stop = func() {
		stopped.Store(true)
		writer.Wait()
	}
	s.Cleanup(stop)
	return stop
}

// busyConsumer reports the first delivery of each third message as failed, which parks it.
type busyConsumer struct {
	path          string
	failed, acked map[int64]bool
}

func (c *busyConsumer) pull(s *busyShop) {
	batch := s.send("POST %s/pull?limit=1000", c.path)
	var ids, failed []value.Value
	for _, m := range field(batch, "result").Items() {
		switch n, _ := field(m, "value", "n").Int64(); {
		case c.acked[n]:
			s.Errorf("%s has delivered %d after its acknowledgement", c.path, n)
		case n%3 == 0 && !c.failed[n]:
			failed, c.failed[n] = append(failed, field(m, "id")), true
		default:
			ids, c.acked[n] = append(ids, field(m, "id")), true
		}
	}
	if len(ids)+len(failed) > 0 {
		s.send(`POST %s/ack {"lease": %q, "ids": %s, "failed": %s, "delay": 500}`, c.path, field(batch, "lease").Str(), value.OwnItems(ids), value.OwnItems(failed))
	}
}

// busyFeed reads the rows of the load, and resumes from its token after each move.
type busyFeed struct {
	feed *client.Feed
	keys []string
}

func (f *busyFeed) catchUp(s *busyShop) {
	defer f.feed.Close()
	s.Eventually(func() error {
		for want := int(s.rounds.Load()); len(f.keys) < want; {
			message, err := f.feed.Next(s.Ctx())
			if err != nil {
				return err
			}
			for _, change := range message.Changes {
				if slices.Contains(f.keys, change.Key) {
					s.Errorf("a feed repeats %s/%s", change.Collection, change.Key)
				}
				f.keys = append(f.keys, change.Key)
			}
		}
		return nil
	})
}

// moveWithCrashes calls between after each move.
func (s *busyShop) moveWithCrashes(between func()) {
	for _, crashAt := range []string{"", "copying", "closed", "handed-over", "applied", "serving"} {
		for _, scope := range []string{"shop", "shop.s1of2"} {
			var crashed atomic.Bool
			hook := func(_, step string) bool { return step == crashAt && !crashed.Swap(true) }
			s.MoveHook.Store(&hook)
			s.Move(scope, map[string]string{"a": "fra/b", "b": "fra/a"}[s.SetOf("fra", scope)])
			if crashed.Load() != (crashAt != "") {
				s.Fatalf("%s has moved without the step %s", scope, crashAt)
			}
			before := s.rounds.Load()
			s.await(fmt.Sprintf("RETURN LENGTH(shardedRows) > %d", before+1), true) // both sets are back
			between()
		}
	}
}

func TestBackgroundWorkIsExactThroughMovesAndCrashes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := &busyShop{Planet: testplanet.New(t, "fra/a1", "syd/a1"), machines: []string{"fra/a1", "fra/b1"}}
		conflicts := s.loseAWrite()
		s.Add("fra/b1")
		s.send(`POST /collection {"name": "ticks"}`)
		var consumers []*busyConsumer
		var feeds []*busyFeed
		for _, kind := range busyKinds {
			s.declare(kind)
			for _, name := range busySubscriptions(kind) {
				consumers = append(consumers, &busyConsumer{"/streams/" + kind + "Events/subscriptions/" + name, map[int64]bool{}, map[int64]bool{}})
			}
			feed := s.Client("fra/b1", "shop").Changes(client.FeedConfig{Collection: kind + "Rows"})
			s.Must(feed.Open(s.Ctx()))
			feeds = append(feeds, &busyFeed{feed: feed})
		}
		s.send(`PUT /functions/tick {"strict": true, "schedule": "every 1s", "code": "export default (e, db) => { db.insert('ticks', e.value) }"}`)
		s.Move("shop.s2of2", "fra/b")
		read := func() {
			for _, c := range consumers {
				c.pull(s)
			}
			for _, f := range feeds {
				f.catchUp(s)
			}
		}
		stop := s.load()
		s.moveWithCrashes(read)
		stop()

		n := s.rounds.Load()
		s.Eventually(func() error {
			read()
			if i := slices.IndexFunc(consumers, func(c *busyConsumer) bool { return len(c.acked) != int(n) }); i >= 0 {
				return fmt.Errorf("%s has delivered %d of %d", consumers[i].path, len(consumers[i].acked), n)
			}
			return nil
		})
		for _, kind := range busyKinds {
			for _, collection := range []string{"Rows", "Effects", "View", "Total"} {
				s.await("RETURN SUM(FOR d IN "+kind+collection+" RETURN d.n)", n*(n+1)/2)
			}
			if got := field(s.send("GET /streams/%sEvents/messages?after=earliest&limit=1000", kind), "result").Len(); got != min(int(n), 1000) {
				t.Errorf("stream %s has %d of %d messages", kind, got, n)
			}
		}
		if got := field(s.send("GET /conflicts"), "result").String(); got != conflicts {
			t.Errorf("conflicts %s, want %s", got, conflicts)
		}
		s.checkSchedule()
	})
}

// checkSchedule wants one call for each event, also after the last move, while set b has a passive copy.
func (s *busyShop) checkSchedule() {
	s.await(fmt.Sprintf("RETURN MAX(FOR t IN ticks RETURN t.scheduledAt) > %d", time.Now().UnixMilli()), true)
	for _, event := range field(s.send("GET /streams/tick-schedule/messages?after=earliest"), "result").Items() {
		s.await(fmt.Sprintf("FOR t IN ticks FILTER t.scheduledAt == %s RETURN 1", field(event, "value", "scheduledAt")), 1)
	}
}
