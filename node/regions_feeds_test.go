package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// feedSocket is a WebSocket of a feed, a reader or a consumer.
type feedSocket struct {
	t *testing.T
	*websocket.Conn
	header http.Header
}

type feedFrame struct {
	Token, MessageID, Key string
	Payload               []byte
	Changes               []struct{ Key string }
}

func dialFeed(t *testing.T, address string) feedSocket {
	t.Helper()
	conn, response, err := websocket.Dial(testplanet.Ctx(t), address, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + key}}})
	if err != nil {
		t.Fatal(address, err)
	}
	t.Cleanup(func() { _ = conn.CloseNow() })
	conn.SetReadLimit(-1)
	return feedSocket{t, conn, response.Header}
}

func (f regionFabric) changes(location, query string) feedSocket {
	return dialFeed(f.t, f.planet.Node(location).URL()+"/_fabric/"+f.name+"/_api/_ws/changes?"+query)
}

func (f regionFabric) topic(location, role, rest string) feedSocket {
	return dialFeed(f.t, f.planet.Node(location).URL()+"/_ws/ws/v2/"+role+"/persistent/demo/"+f.name+"/"+rest)
}

// expect reads the keys in want, which is sorted by region, and returns the last frame. The keys of a region must keep their order.
func (s feedSocket) expect(want string) (last feedFrame) {
	s.t.Helper()
	var keys []string
	for len(keys) < len(strings.Fields(want)) {
		last = feedFrame{}
		_, text, err := s.Read(testplanet.Ctx(s.t))
		if err != nil || json.Unmarshal(text, &last) != nil {
			s.t.Fatalf("after %v, want %s: %v", keys, want, err)
		}
		keys = append(keys, strings.Fields(last.Key)...)
		for _, change := range last.Changes {
			keys = append(keys, change.Key)
		}
	}
	slices.SortStableFunc(keys, func(a, b string) int { return strings.Compare(a[:2], b[:2]) })
	if got := strings.Join(keys, " "); got != want {
		s.t.Fatalf("got %s, want %s", got, want)
	}
	return last
}

func regionsFeeds(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "feeds", euAndUS("forward")...)}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"},"events":true}`, 200, "")
	s.expect(`fra POST /collection {"name":"products"}`, 200, "")
	s.expect(`fra POST /document/people {"_key":"us:old"}`, 202, "")
	s.awaitReplication()
	one, all, events := s.changes("fra", "collection=people"), s.changes("nyc", "acrossRegions=true"), s.topic("fra", "reader", "people:events")
	asTopic, global := s.topic("fra", "consumer", "people/any"), s.changes("nyc", "")
	s.expect(`fra PATCH /regions/us {"locations":["lon","nyc"]}`, 200, "")
	s.awaitReplication()
	large := strings.Repeat("x", 300<<10) // more than a pipe buffers
	s.expect(`fra POST /document/people [{"_key":"eu:a"},{"_key":"us:a","text":"`+large+`"},{"_key":"us:b"}]`, 202, "")
	s.expect(`fra POST /document/products {"_key":"tea"}`, 202, "")
	token, id := one.expect("eu:a us:a us:b").Token, events.expect("eu:a us:a us:b").MessageID
	all.expect("eu:a tea us:a us:b")
	global.expect("tea")
	asTopic.expect("eu:a us:a us:b")

	s.expect(`fra POST /regions {"name":"ap","locations":["lon"],"outside":"forward"}`, 201, "")
	s.expect(`fra PATCH /regions/us {"locations":["lon"]}`, 200, "")
	s.awaitReplication()
	s.expect(`fra POST /document/people [{"_key":"ap:c"},{"_key":"eu:c"},{"_key":"us:c"}]`, 202, "")
	events.expect("ap:c eu:c us:c")
	one.expect("ap:c eu:c us:c")
	s.changes("lon", "collection=people&since="+token).expect("ap:c eu:c us:c")
	s.topic("lon", "reader", "people:events?messageId="+id).expect("ap:c eu:c us:c")

	s.expect(`fra PATCH /regions/us {"outside":"refuse"}`, 200, "")
	s.awaitReplication()
	rest := s.changes("fra", "collection=people")
	expectContains(t, rest.header.Get("Selvedge-Hidden-Regions"), "us")
	s.expect(`lon POST /document/people {"_key":"us:secret"}`, 202, "")
	if _, text, err := one.Read(p.Ctx()); websocket.CloseStatus(err) < 0 {
		t.Errorf("a feed has outlived the policy that allowed it: %s, %v", text, err)
	}
	s.expect(`fra POST /document/people {"_key":"eu:d"}`, 202, "")
	rest.expect("eu:d")
	s.expect(`fra GET /changes?collection=people&since=`+token, 421, `"region":"us"`)
	s.expect(`fra GET /changes?collection=people&since=1,eu:x`, 400, "since")
}

// drain pulls and acknowledges messages, and compares their sorted values.
func (s *spreadSession) drain(location, subscription, want string) {
	s.t.Helper()
	var got []string
	path := location + " POST /streams/jobs/subscriptions/" + subscription
	for len(got) < len(strings.Fields(want)) && !s.t.Failed() {
		pulled := s.expect(path+"/pull?wait=60", 200, `"id"`)
		var ids []value.Value
		for _, m := range pulled.field("result").Items() {
			id, _ := m.Get("id")
			v, _ := m.Get("value")
			ids, got = append(ids, id), append(got, v.String())
		}
		s.expect(fmt.Sprintf(`%s/extend {"lease":%s}`, path, pulled.field("lease")), 200, "")
		s.expect(fmt.Sprintf(`%s/ack {"lease":%s,"ids":%s}`, path, pulled.field("lease"), value.Array(ids...)), 200, "")
	}
	if slices.Sort(got); strings.Join(got, " ") != want {
		s.t.Fatalf("%s got %v, want %s", path, got, want)
	}
	s.expect(path+"/pull", 200, `"result":[]`)
}

func regionsSubscriptions(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "subscribed", euAndUS("forward")...)}
	definition := []byte(`{"streams":{"jobs":{"placement":{"by":"_key"},"subscriptions":{"all":{"scope":"global"}}}}}`)
	_, err := client.Application{Client: s.client("fra")}.Apply(p.Ctx(), client.ApplyRequest{Definition: definition})
	s.must(err)
	s.awaitReplication()
	s.expect(`fra PUT /streams/jobs/subscriptions/own {"attempts":1}`, 200, "jobs-own-DLQ")
	s.expect(`nyc PUT /streams/jobs/subscriptions/own {}`, 200, `"attempts":0`)
	socket := s.topic("fra", "consumer", "jobs/socket")
	s.expect(`fra POST /streams/jobs/messages [{"key":"eu:a","value":1},{"key":"us:a","value":2},{"key":"us:b","value":3}]`, 202, "")
	first := s.expect(`fra GET /streams/jobs/messages?limit=2`, 200, "")
	second := s.expect(`lon GET /streams/jobs/messages?after=`+first.field("next").Str(), 200, "").field("result")
	if first.field("result").Len() != 2 || second.Len() != 1 {
		t.Errorf("pages %s and %s", first.body, second)
	}
	s.expect(`nyc GET /streams/jobs/messages?after=latest-1`, 200, second.String())
	s.expect(`nyc GET /streams/jobs/subscriptions`, 200, `["all","own"]`)
	s.drain("fra", "own", "1 2 3")
	s.drain("nyc", "own", "1 2 3")
	s.drain("nyc", "all", "1 2 3")
	s.drain("fra", "all", "")

	s.expect(`fra DELETE /streams/jobs/subscriptions/socket`, 412, "consumers")
	last := socket.expect("eu:a us:a us:b").MessageID
	s.must(socket.Write(p.Ctx(), websocket.MessageText, []byte(`{"type":"cumulative","messageId":"`+last+`"}`)))
	s.must(socket.Close(websocket.StatusNormalClosure, ""))
	p.Await("the consumer has left", func() bool { return s.send("fra", "POST", "/streams/jobs/subscriptions/socket/pull", "").status == 200 })
	s.drain("fra", "socket", "")
	s.expect(`fra DELETE /streams/jobs/subscriptions/socket`, 200, `"result":true`)
	s.expect(`fra POST /streams/jobs/subscriptions/socket/pull`, 404, "")
	s.checkLeases()

	s.expect(`fra POST /regions {"name":"ap","locations":["lon"],"outside":"forward"}`, 201, "")
	s.expect(`fra PATCH /regions/us {"locations":["lon","nyc"]}`, 200, "")
	s.awaitReplication()
	due := p.Node("fra").Service().Now() + 500
	s.expect(fmt.Sprintf(`fra POST /streams/jobs/messages [{"key":"ap:a","value":6},{"key":"us:a","value":7,"due":%d}]`, due), 202, "")
	s.expect(`fra GET /streams/jobs-own-DLQ/messages`, 200, `"id":"*.us"*"value":4`)
	s.drain("fra", "own", "6 7")
	s.expect(`fra POST /streams/jobs/subscriptions/own/seek {"after":"earliest"}`, 200, `"backlog":7`)
	s.expect(`fra GET /streams/jobs/stats`, 200, `"backlog":7*"name":"own"`)

	s.expect(`lon POST /streams/jobs/subscriptions/all/seek {"after":"latest"}`, 200, "")
	s.expect(`lon GET /streams/jobs/subscriptions`, 200, `"all"`, region.Header, "ap")
	s.checkRemovalLasts("jobs", "ap")
	s.expect(`lon POST /streams/tasks {"placement":{"shardBy":"_key","shards":2}}`, 202, "")
	s.expect(`lon PUT /streams/tasks/subscriptions/all {"scope":"global"}`, 200, "")
	s.checkRemovalLasts("tasks", "s1of2")
	s.connectDevice("lon", s.name, true).subscribe("tasks/#", true)
}

// checkRemovalLasts pulls from a global subscription whose removal seems not to have arrived from one region.
func (s *spreadSession) checkRemovalLasts(stream, lagging string) {
	path := "/streams/" + stream + "/subscriptions/all"
	s.expect(`lon DELETE `+path, 200, "true")
	s.expect(`lon PUT `+path+` {"scope":"global"}`, 200, "", region.Header, lagging)
	s.expect(`lon POST `+path+`/pull`, 404, "although others have")
	s.expect(`lon PUT `+path+` {"scope":"global"}`, 200, "")
	s.expect(`lon POST `+path+`/pull`, 200, "")
}

func (s *spreadSession) checkLeases() {
	pull := func(n string) (lease, id value.Value) {
		s.expect(`fra POST /streams/jobs/messages [{"key":"us:a","value":`+n+`}]`, 202, "")
		pulled := s.expect(`fra POST /streams/jobs/subscriptions/own/pull?wait=60`, 200, `"value":`+n)
		id, _ = pulled.field("result").Items()[0].Get("id")
		return pulled.field("lease"), id
	}
	lease, id := pull("4")
	s.expect(`fra POST /streams/jobs/subscriptions/own/pull`, 412, "")
	s.expect(fmt.Sprintf(`fra POST /streams/jobs/subscriptions/own/ack {"lease":%s,"failed":[%s]}`, lease, id), 200, "")
	s.expect(`fra GET /streams/jobs-own-DLQ/messages?wait=60`, 200, `"value":4`)
	lease, id = pull("5")
	s.expect(fmt.Sprintf(`fra POST /batch/atomic {"operations":[{"op":"ack","stream":"jobs","subscription":"own","lease":%s,"ids":[%s]}]}`, lease, id), 202, "")
}

func regionsStatus(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "status", euAndUS("forward")...)}
	s.expect(`fra POST /streams/notes {"placement":{"by":"_key"}}`, 202, "")
	s.expect(`fra PUT /pipelines/copy `+bodyWithText("text", `CREATE STREAM notes (n LONG); INSERT INTO copies SELECT n FROM notes;`, ""), 200, "")
	sendAtFra(s.regionFabric, "PUT", "/functions/note", bodyWithText("code", `export default () => { throw new Error('no ink') }`, `,"stream":"notes","attempts":1`))
	s.awaitReplication()
	s.expect(`nyc POST /streams/notes/messages [{"key":"eu:a","value":{"n":1}},{"key":"us:a","value":{"n":2}},{"key":"us:b","value":{"n":3}}]`, 202, "")
	awaitRead(s.regionFabric, "nyc", "/pipelines/copy", `"events":3`)
	awaitRead(s.regionFabric, "nyc", "/functions?figures=true", `"faultMessages":3`)
	s.expect(`nyc GET /functions?figures=true`, 200, `"failing":true`)
	lines := s.expect(`nyc GET /functions/note/logs`, 200, `"region":"us"*no ink`).field("result").Items()
	number, _ := lines[len(lines)-1].Get("number")
	s.expect(`nyc GET /functions/note/logs?after=`+number.String(), 200, `"result":[]`)
	s.expect(`nyc GET /streams/note-faults/messages`, 200, `-0.eu","key":"eu:a","levels"`) // the id in the event
	s.expect(`nyc POST /functions/note/faults/retry {}`, 200, `"failed":3`)
	s.expect(`nyc GET /pipelines/copy/deliveries`, 200, `"result":[]`)
	s.expect(`fra PATCH /regions/eu {"outside":"refuse"}`, 200, "")
	s.awaitReplication()
	s.expect(`nyc GET /pipelines/copy`, 200, `"events":2*leave out region eu`)
	if faults := s.expect(`nyc GET /streams/note-faults/messages`, 200, "us:a"); strings.Contains(faults.body, "eu:a") || faults.header.Get("Selvedge-Hidden-Regions") != "eu" {
		t.Errorf("faults at an outsider: %v %s", faults.header, faults.body)
	}
}

func TestFeedsFollowShardsBetweenMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, _ := withOtherLocation(t, "fra/a1", "fra/a2")
		owner := p.Owner("fra")
		shop := p.Client(owner, "shop")
		_, err := shop.CreateCollection(p.Ctx(), client.CollectionSpec{Name: "pages", Events: true, Placement: &client.Placement{ShardBy: "_key", Shards: 2}})
		p.Must(err)
		events := shop.Stream("pages:events")
		p.Must(events.Subscribe(p.Ctx(), client.SubscriptionInfo{Name: "index"}, ""))
		feed := dialFeed(t, shop.URL()+"/_fabric/shop/_api/_ws/changes?collection=pages")
		for round, to := range []string{p.Peers(owner)[0], owner} {
			moveFabric(p, "shop.s1of2", to)
			for i := range 4 {
				meta, err := shop.Insert(p.Ctx(), "pages", map[string]string{"_key": fmt.Sprint("p", round, "-", i)}, client.WriteOptions{})
				p.Must(err)
				feed.expect(meta.Key)
				pulled, err := events.Pull(p.Ctx(), "index", 10, time.Minute, time.Minute)
				if err != nil || len(pulled.Messages) != 1 || pulled.Messages[0].Key != meta.Key {
					t.Fatalf("pulled %+v, %v, want %s", pulled, err, meta.Key)
				}
				p.Must(events.Acknowledge(p.Ctx(), "index", pulled.Lease, []string{pulled.Messages[0].ID}, nil))
			}
		}
	})
}

// regionsReplacedMembers moves a region to another location under a feed and an MQTT session at an outsider.
func regionsReplacedMembers(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "replaced", euAndUS("forward")...)}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"}}`, 200, "")
	s.expect(`fra POST /streams/clicks {"placement":{"by":"_key"}}`, 202, "")
	s.awaitReplication()
	feed, device := s.changes("fra", "collection=people"), s.connectDevice("fra", s.name, true)
	device.subscribe("clicks/#", true)
	s.expect(`fra POST /document/people {"_key":"us:a"}`, 202, "")
	feed.expect("us:a")
	s.expect(`fra PATCH /regions/us {"locations":["lon"]}`, 200, "")
	s.awaitReplication()
	s.expect(`fra POST /document/people {"_key":"us:b"}`, 202, "")
	feed.expect("us:b")

	s.expect(`fra POST /streams/clicks/messages [{"key":"us:a","value":1}]`, 202, "")
	if message := device.read(); !strings.Contains(message, "clicks/us:a") {
		t.Errorf("the session continues with %q", message)
	}
}
