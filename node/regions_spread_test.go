package node_test

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// spreadSession sends requests in one session, so each sees the earlier ones at any location.
type spreadSession struct {
	regionFabric
	token string
}

// expect sends a request, given as LOCATION METHOD PATH BODY, and matches the reply against a pattern in which only * is special.
func (s *spreadSession) expect(request string, status int, pattern string, header ...string) regionReply {
	s.t.Helper()
	words := append(strings.SplitN(request, " ", 4), "")
	reply := s.send(words[0], words[1], words[2], words[3], append(header, "Selvedge-Session", s.token, "Selvedge-Deadline", "1m")...)
	s.token = cmp.Or(reply.header.Get("Selvedge-Session"), s.token)
	if reply.status != status || !regexp.MustCompile("(?s)"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")).MatchString(reply.body) {
		s.t.Errorf("%s: %d %s, want %d %s", request, reply.status, reply.body, status, pattern)
	}
	return reply
}

// regionsSpread checks requests that the gateway spreads over several regions (scatter-gather), such as bulk writes, counts,
// imports and exports. A region is a geo-partition: fra and lon store eu, and nyc stores us. A placement "by" takes a row's
// region from a field, and "here" from the location that receives the write. Document keys begin with their region.
func regionsSpread(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "spread", euAndUS("forward")...)}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"region"},"events":true}`, 200, "")
	s.expect(`fra POST /collection {"name":"points","placement":{"by":"site"},"timeseries":{"series":["site"],"time":"at","values":["v"]}}`, 200, "")
	s.expect(`fra POST /kv/carts {"placement":{"by":"_key"}}`, 200, "")
	s.expect(`fra POST /streams/clicks {"placement":{"by":"_key"}}`, 202, "")
	s.expect(`fra POST /streams/meters {"placement":{"here":["eu","us"]}}`, 202, "")
	s.expect(`fra POST /streams/news`, 202, "")
	s.awaitReplication()
	s.checkDocuments()
	s.checkImportAndExport()
	s.checkKeyValues()
	s.checkTimeSeries()
	s.checkStreams()
	s.checkProducerSocket()
	s.checkMQTT()
}

func (s *spreadSession) checkDocuments() {
	const insert = `fra POST /document/people [{"_key":"b","region":"us"},{"region":"mars"},{"_key":"a","region":"eu"},5,{"_key":"b","region":"us"},{"_key":"c","region":"eu"}]`
	for range 2 {
		s.expect(insert, 202, `"us:b"*region-not-found*"eu:a"*bad-document*duplicate-key*"eu:c"`, "Idempotency-Key", "once")
	}
	s.expect(`lon GET /collection/people/count`, 200, `"count":3`)
	s.expect(`nyc GET /collection/people/figures`, 200, `"documents":3`)
	s.expect(`lon PATCH /document/people?silent=true [{"_key":"us:b","n":1},{"_key":"eu:a","n":2}]`, 202, `{}`)
	s.expect(`lon PUT /document/people?silent=true [{"_key":"eu:c","region":"eu"},{"_key":"us:x","region":"us"}]`, 202, `[{"error":true*document-not-found"}]`)
	s.expect(`nyc PUT /document/people?onlyget=true ["us:b","eu:x","people/eu:a","a"]`, 200, `"n":1*document-not-found*"n":2*bad-key`)
	s.expect(`fra DELETE /document/people?transaction=all ["eu:a","us:b"]`, 400, `eu and us`)
	s.expect(`nyc DELETE /document/people?transaction=all ["eu:a","eu:x"]`, 404, `"index":1`)
	s.expect(`nyc DELETE /document/people ["eu:c","us:b"]`, 202, `"eu:c"*Durability`, "Selvedge-Durability", "2")
	s.expect(`fra GET /streams/people:events/messages?after=earliest`, 200, `eu:a`, region.Header, "eu")
	s.expect(`fra GET /changes?collection=people`, 400, region.Header, "Selvedge-Consistency", "stable")
}

func (s *spreadSession) checkImportAndExport() {
	const table = "_key,region\na,eu\nd,us\ne,mars\n"
	s.expect(`fra POST /import?collection=people&format=csv&onDuplicate=ignore `+table, 201, `"created":1*"errors":1*"ignored":1`)
	s.expect(`fra POST /import?collection=people&format=csv&onDuplicate=update `+table, 201, `"updated":2`)
	s.expect(`nyc POST /import/people {"data":[{"_key":"f","region":"eu"}]}`, 200, `"created":1`)
	s.expect(`lon GET /export/people?format=csv&columns=_key`, 200, "eu:a*eu:f*us:b*us:d", "Selvedge-Consistency", "stable")
	s.expect(`nyc GET /export/people?order=desc&offset=2&limit=1`, 200, `[{"_key":"eu:f","region":"eu"}]`)
	s.expect(`fra GET /export/people?format=parquet`, 400, "disk")
	s.expect(`fra GET /export/people?format=csv`, 200, "_key,n,region*eu:a*us:d")
	s.expect(`fra PUT /collection/people/truncate`, 200, "", region.Header, "eu")
	s.awaitReplication()
	s.expect(`fra GET /collection/people/count`, 200, `"count":2`)
	s.expect(`fra POST /import?collection=people&overwrite=true {"region":"eu"}`, 201, `"created":1`)
	s.expect(`nyc GET /collection/people/count`, 200, `"count":1`)
}

func (s *spreadSession) checkKeyValues() {
	s.expect(`fra PUT /kv/carts/value [{"_key":"us:b","value":1},{"_key":"eu:a","value":2},{"_key":"us:c"},{"_key":"eu:d","value":3}]`, 202, `us:b*eu:a*value is missing*eu:d`)
	s.expect(`fra PUT /kv/carts/value {"_key":"us:c"}`, 400, `"result":[{"error":true`)
	s.expect(`nyc GET /kv/carts/keys`, 200, `["eu:a","eu:d","us:b"]`)
	s.expect(`nyc GET /kv/carts/keys?after=eu:a`, 200, `["eu:d","us:b"]`)
	s.expect(`lon POST /kv/carts/values ["us:b","eu:x","eu:a"]`, 200, `"value":1},{"_id":"carts/eu:a"`)
	s.expect(`lon POST /kv/carts/values ["us:b","a"]`, 400, `bad-key`)
	s.expect(`lon POST /kv/carts/values?offset=1`, 200, `[{"_id":"carts/eu:d"*us:b`)
	s.expect(`lon DELETE /kv/carts/values {"keys":["us:x","eu:a"]}`, 202, `key-not-found*eu:a`)
	s.expect(`nyc GET /kv/carts/count`, 200, `"count":2`)
	s.expect(`nyc PUT /kv/carts/truncate`, 200, "")
	s.expect(`lon GET /kv/carts/count`, 200, `"count":0`)
}

func (s *spreadSession) checkTimeSeries() {
	s.expect(`fra POST /timeseries/points [{"site":"us","at":[1,2],"v":[1,2]},{"site":"eu:ana","at":[1],"v":[3]}]`, 202, `"points":3`)
	s.expect(`fra POST /timeseries/points [{"site":"us","at":[3],"v":[1]},{"site":"mars","at":[1],"v":[3]}]`, 404, `"index":1`)
	s.expect(`nyc POST /document/points [{"site":"eu","at":5,"v":4},{"at":5,"v":4}]`, 202, `_rev*bad-document`)
	s.expect(`lon GET /collection/points/figures`, 200, `"points":4`)
	s.expect(`lon GET /export/points`, 200, `eu:ana*"us"`)
	s.expect(`lon GET /export/points?limit=0`, 200, `eu:ana*"us"`)
}

func (s *spreadSession) checkStreams() {
	eu := []string{region.Header, "eu"}
	s.expect(`fra PUT /streams/clicks/subscriptions/s {"attempts":1,"deadLetter":"news"}`, 400, "wrong-scope", eu...)
	s.expect(`fra PUT /streams/clicks/subscriptions/s {"attempts":1}`, 200, "", eu...)
	ids := s.expect(`nyc POST /streams/clicks/messages [{"key":"us:b","value":1},{"key":"eu:a","value":2}]`, 202, "").field("result").Items()
	if len(ids) != 2 {
		s.t.Fatalf("ids %v", ids)
	}
	pulled := s.expect(`fra POST /streams/clicks/subscriptions/s/pull?wait=20`, 200, ids[1].Str(), eu...)
	s.expect(`fra POST /streams/clicks/subscriptions/s/ack {"lease":"`+pulled.field("lease").Str()+`","failed":["`+ids[1].Str()+`"]}`, 200, "", eu...)
	s.expect(`fra GET /streams/clicks-s-DLQ/messages?after=earliest&wait=20`, 200, "eu:a", eu...)
	s.expect(`fra GET /streams/clicks-s-DLQ`, 404, "")
	s.expect(`fra POST /streams/clicks/publish 1`, 400, "")
	s.expect(`nyc POST /streams/meters/publish "in us"`, 202, "")
	s.expect(`nyc GET /streams/meters/messages?after=earliest`, 200, "in us")
	s.expect(`fra GET /streams/meters/messages?after=earliest`, 200, `"result":[]`)
}

func (s *spreadSession) checkProducerSocket() {
	address := s.planet.Node("fra").URL() + "/_ws/ws/v2/producer/persistent/demo/" + s.name + "/clicks"
	conn, _, err := websocket.Dial(testplanet.Ctx(s.t), address, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + key}}})
	s.must(err)
	defer func() { _ = conn.CloseNow() }()
	for _, name := range []string{"us", "mars", "eu"} {
		s.must(conn.Write(testplanet.Ctx(s.t), websocket.MessageText, []byte(`{"payload":"MQ==","eventTime":1700000000001,"due":1700000000002,"key":"`+name+`:socket"}`)))
	}
	for _, want := range []string{"messageId", "region-not-found", "messageId"} {
		if _, answer, err := conn.Read(testplanet.Ctx(s.t)); !strings.Contains(string(answer), want) {
			s.t.Errorf("the producer gets %s, %v; want %s", answer, err, want)
		}
	}
	for _, want := range []string{"us:socket", `"eventTime":1700000000001`, `"due":1700000000002`} {
		s.expect(`nyc GET /streams/clicks/messages?after=earliest`, 200, want, region.Header, "us")
	}
}

// regionDevice is an MQTT 5 client with a persistent session.
type regionDevice struct {
	regionFabric
	conn net.Conn
	in   *bufio.Reader
}

func mqttString(text string) string { return string([]byte{0, byte(len(text))}) + text }

// connectDevice connects over MQTT to scope, which is FABRIC or FABRIC.REGION. accepted is the expected outcome.
func (f regionFabric) connectDevice(location, scope string, accepted bool) regionDevice {
	f.t.Helper()
	return f.connectSession(location, scope, accepted, "\xc2")
}

// connectSession is connectDevice with the flags of CONNECT, which say whether the session starts clean.
func (f regionFabric) connectSession(location, scope string, accepted bool, flags string) regionDevice {
	f.t.Helper()
	return f.connectTo(f.planet.Node(location).URL(), scope, accepted, flags)
}

func (f regionFabric) connectTo(url, scope string, accepted bool, flags string) regionDevice {
	f.t.Helper()
	conn, err := testnet.Dial(testplanet.Ctx(f.t), "tcp", strings.TrimPrefix(url, "http://"))
	f.must(err)
	f.t.Cleanup(func() { _ = conn.Close() })
	d := regionDevice{f, conn, bufio.NewReader(conn)}
	d.exchange(0x10, "\x00\x04MQTT\x05"+flags+"\x00\x00\x05\x11\x00\x00\x01\x00"+mqttString("d")+mqttString(scope+":apikey")+mqttString(key), 1, accepted)
	return d
}

// exchange sends a packet, and checks that the reason code at offset codeAt of the reply means success if and only if accepted is set.
func (d regionDevice) exchange(kind byte, body string, codeAt int, accepted bool) {
	d.t.Helper()
	_, err := d.conn.Write(append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...))
	d.must(err)
	const disconnect = 0xe0
	if kind, answer := d.readPacket(); kind == disconnect || (len(answer) <= codeAt || answer[codeAt] < 0x80) != accepted {
		d.t.Fatalf("%q is answered with %#x %q", body, kind, answer)
	}
}

func (d regionDevice) read() string {
	d.t.Helper()
	_, body := d.readPacket()
	return body
}

func (d regionDevice) readPacket() (kind byte, _ string) {
	d.t.Helper()
	deadline, _ := testplanet.Ctx(d.t).Deadline()
	d.must(d.conn.SetReadDeadline(deadline))
	kind, err := d.in.ReadByte()
	d.must(err)
	size, err := binary.ReadUvarint(d.in)
	d.must(err)
	body := make([]byte, size)
	_, err = io.ReadFull(d.in, body)
	d.must(err)
	return kind, string(body)
}

func (d regionDevice) publishRetained(topic string, qos byte, accepted bool) {
	d.t.Helper()
	d.exchange(0x31|qos<<1, mqttString(topic)+"\x00\x01\x00on", 2, accepted)
}

func (d regionDevice) subscribe(filter string, accepted bool) {
	d.t.Helper()
	d.exchange(0x82, "\x00\x02\x00"+mqttString(filter)+"\x00", 3, accepted)
}

func (s *spreadSession) checkMQTT() {
	s.connectDevice("fra", "spread.us", false)
	global, us := s.connectDevice("fra", "spread", true), s.connectDevice("nyc", "spread.us", true)
	global.publishRetained("clicks/us:lamp", 1, true)
	global.publishRetained("clicks/us:lamp", 2, false)
	global.publishRetained("meters/hall", 1, true)
	s.expect(`fra GET /streams/meters/messages?after=earliest`, 200, "hall")
	s.expect(`fra GET /collection/clicks-retained`, 404, "")
	global.subscribe("clicks/#", true)
	if retained := global.read(); !strings.Contains(retained, "clicks/us:lamp") {
		s.t.Errorf("the retained message at an outsider is %q", retained)
	}
	us.publishRetained("news/today", 1, false)
	us.publishRetained("clicks/eu:lamp", 1, false)
	us.publishRetained("meters/roof", 2, true)
	us.subscribe("news/#", false)
	us.subscribe("+/us:lamp", true)
	if retained := us.read(); !strings.Contains(retained, "clicks/us:lamp") {
		s.t.Errorf("the retained message is %q", retained)
	}
}

// regionsSpreadRefused checks requests that span regions whose policy forbids forwarding from other locations. The policy
// "aggregates" still lets counts leave the region, and "refuse" does not.
func regionsSpreadRefused(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "spread-refused",
		client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "refuse"}, client.Region{Name: "us", Locations: []string{"nyc"}, Outside: "aggregates"})}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"region"}}`, 200, "")
	s.expect(`fra POST /streams/clicks {"placement":{"by":"_key"}}`, 202, "")
	const insert = ` POST /document/people [{"_key":"a","region":"eu"},{"_key":"b","region":"us"}]`
	s.expect(`fra`+insert, 202, `eu:a*outside-region*"region":"us"`)
	s.expect(`nyc`+insert, 202, `outside-region*us:b`)
	s.expect(`lon`+insert, 421, `"urls":["http`)
	for _, request := range []string{`PUT /collection/people/truncate`, `GET /export/people`, `GET /collection/people/figures`,
		`PUT /document/people?onlyget=true ["eu:a","us:b"]`, `POST /import?collection=people&overwrite=true {"region":"eu"}`,
		`POST /streams/clicks/messages [{"key":"eu:a","value":1},{"key":"us:b","value":1}]`} {
		s.expect(`fra `+request, 421, `"region":"us"`)
	}
	s.connectDevice("fra", s.name, true).publishRetained("clicks/us:b", 1, false)
	s.expect(`fra GET /collection/people/count`, 200, `"count":2`)
	s.expect(`fra GET /collection/clicks/count`, 200, `"count":0`)
	s.expect(`nyc GET /collection/people/count`, 421, `regions eu, us`)
	s.expect(`lon GET /collection`, 200, "people")
	s.expect(`lon GET /streams/clicks`, 200, "")
}
