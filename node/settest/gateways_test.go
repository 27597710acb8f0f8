package settest

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// gatewayPlanet has the fabric shop in set b, of which the sets a and c have no copy.
type gatewayPlanet struct{ *testplanet.Planet }

func TestGatewaysAndAccountsCoverAllSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := gatewayPlanet{testplanet.New(t)}
		p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
		p.Add("fra/a1", "fra/b1", "fra/c1", "fra/c2")
		p.Call("fra/c2", "_system", `POST /user {"user": "ann", "email": "ann@example.org", "passwd": "hay stack"}`)
		p.Call("fra/c2", "_system", `POST /database {"name": "shop"}`)
		p.Move("shop", "fra/b")
		p.Call("fra/c2", "shop", `POST /collection {"name": "c"}`)
		p.Call("fra/c2", "shop", `POST /streams/news?global=true {}`)
		for _, check := range []func(){p.checkOpaqueRequests, p.checkSites, p.checkEndUsers, p.checkSockets, p.checkPasswords, p.checkRevokedKey,
			p.checkMove, p.checkShards, p.checkStorage, p.checkFirstSetDown} {
			check()
		}
	})
}

// open sends "METHOD PATH BODY" with a whole path, and returns the reply as it arrives.
func (p gatewayPlanet) open(machine, request string, headers ...string) *http.Response {
	p.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	hr, err := http.NewRequestWithContext(p.Ctx(), words[0], p.URL(machine)+words[1], strings.NewReader(words[2]))
	p.Must(err)
	for _, header := range append([]string{"Authorization: apikey " + key}, headers...) {
		name, text, _ := strings.Cut(header, ": ")
		hr.Header.Set(name, text)
	}
	reply, err := http.DefaultClient.Do(hr)
	p.Must(err)
	p.Cleanup(func() { _ = reply.Body.Close() })
	return reply
}

// expect reads a reply up to a text.
func (p gatewayPlanet) expect(reply *http.Response, text string) {
	p.Helper()
	var read string
	for lines := bufio.NewScanner(reply.Body); lines.Scan(); {
		if read += lines.Text(); strings.Contains(read, text) {
			return
		}
	}
	p.Errorf("%s: want %s, got %d %s", reply.Request.URL, text, reply.StatusCode, read)
}

func (p gatewayPlanet) expectEnd(reply *http.Response) {
	p.Helper()
	if _, _ = io.Copy(io.Discard, reply.Body); reply.Request.Context().Err() != nil || reply.StatusCode != http.StatusOK {
		p.Errorf("%s has not begun, or not ended: %s", reply.Request.URL, reply.Status)
	}
}

func (p gatewayPlanet) runJob(headers ...string) (take string) {
	p.Helper()
	started := p.open("fra/c2", "GET /_fabric/shop/_api/document/c/one", append(headers, "X-C8-Async: store")...)
	p.expect(started, "202")
	path := "/job/" + started.Header.Get("X-C8-Async-Id")
	p.Eventually(func() error {
		if p.Call("fra/b1", "shop", "GET "+path, headers...).IsNull() {
			return fmt.Errorf("%s is pending", path)
		}
		return nil
	})
	return "PUT /_fabric/shop/_api" + path
}

func (p gatewayPlanet) checkOpaqueRequests() {
	feed, live := p.open("fra/c2", "GET /_fabric/shop/_api/changes?collection=c"), p.open("fra/a1", `POST /_fabric/shop/_api/live {"query": "FOR d IN c RETURN d"}`)
	p.Call("fra/c2", "shop", `POST /import?collection=c&type=documents {"_key": "one", "team": "red"}`)
	for _, reply := range []*http.Response{feed, live, p.open("fra/c2", "GET /_fabric/shop/_api/export/c"), p.open("fra/c1", p.runJob()),
		p.open("fra/c2", "POST /_fabric/shop/_api/batch --x\r\n\r\nGET /_api/document/c/one\r\n\r\n\r\n--x--")} {
		p.expect(reply, `"red"`)
		p.Must(reply.Body.Close())
	}
	p.expect(p.open("fra/c2", "GET /_fabric/shop/_api/usage"), "stored-bytes")
	multiplexed := p.Client("fra/c2", "shop")
	var reads sync.WaitGroup
	for range 32 {
		reads.Go(func() {
			if _, err := multiplexed.Collection(p.Ctx(), "c"); err != nil {
				p.Error(err)
			}
		})
	}
	reads.Wait()
}

func (p gatewayPlanet) checkSites() {
	p.Call("fra/c2", "shop", `PUT /functions/app {"public": true, "code": "export default {fetch: () => new Response('handled')}"}`)
	root := field(p.Call("fra/c2", "shop", `PUT /site {"files": {"index.html": "aGVsbG8="}, "handlers": {"/app": "app"}}`), "result", "path").Str()
	for _, machine := range []string{"fra/a1", "fra/b1", "fra/c2"} {
		for path, want := range map[string]string{root: "hello", root + "app": "handled", "/_fabric/shop/_api/web/app": "handled"} {
			p.expect(p.open(machine, "GET "+path, "Authorization: "), want)
		}
	}
}

func (p gatewayPlanet) checkEndUsers() {
	provider := new(issuertest.Provider)
	server := testnet.NewUnstartedServer(p.T, provider)
	provider.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	p.Cleanup(server.Close)
	p.Call("fra/c2", "shop", `PUT /role/member {"collections": {"c": ["read"]}, "rows": {"c": "d.team == 'red' OR d._key IN @mine"},
		"memberships": {"mine": {"collection": "c", "where": {"_key": "@user"}, "select": "_key"}}}`)
	p.Call("fra/c2", "shop", `PUT /issuers/id {"issuer": "`+provider.URL+`", "audience": "shop", "roles": ["member"]}`)
	token := provider.Token(time.Now().Add(-time.Minute), "bob", nil)
	ticket := field(p.Call("fra/c2", "shop", `POST /ticket {}`, "Authorization: bearer "+token), "ticket").Str()
	p.connectDevice("fra/c2", "shop:bearer", token, false)
	credentials := []string{"Authorization: bearer " + token, "Authorization: bearer " + ticket}
	for _, credential := range credentials {
		for _, request := range []string{"GET /document/c/one", "GET /nearest", "POST /apid/otp"} {
			p.Call("fra/c2", "shop", request, credential)
		}
		p.expect(p.open("fra/c2", p.runJob(credential), credential), `"red"`)
	}
	p.Call("fra/a1", "shop", `POST /ticket/revoke {"subject": "id:bob"}`)
	for _, credential := range credentials {
		for _, request := range []string{"GET /document/c/one", "GET /nearest", "GET /job/done"} {
			_, err := p.Try("fra/c2", "shop", request, credential)
			p.WantError(err, " 401 ")
		}
	}
}

func (p gatewayPlanet) checkSockets() {
	otp := "/_ws/ws/v2/reader/persistent/demo/shop/news?otp=" + field(p.Call("fra/b1", "shop", "POST /apid/otp"), "otp").Str()
	ticket := "/_fabric/shop/_ws/changes?ticket=" + field(p.Call("fra/a1", "shop", "POST /changes/ticket"), "ticket").Str()
	for _, path := range []string{otp, ticket} {
		socket, _, err := websocket.Dial(p.Ctx(), p.URL("fra/c2")+path, nil)
		p.Must(err)
		p.Must(socket.CloseNow())
	}
	for _, machine := range []string{"fra/a1", "fra/b1"} {
		_, _, err := websocket.Dial(p.Ctx(), p.URL(machine)+otp, nil)
		p.WantError(err, "401")
	}
}

func (p gatewayPlanet) checkPasswords() {
	basic := func(text string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(text))
	}
	p.Call("fra/c2", "shop", "GET /document/c/one", basic("ann:hay stack"))
	for i := range 20 { // too few for any one set, but enough for a stalled host to meet a delay
		reply := p.open([]string{"fra/b1", "fra/c2", "fra/a1"}[i%3], "GET /_fabric/shop/_api/document/c/one", basic("eve:wrong"))
		if reply.StatusCode == http.StatusTooManyRequests && i >= 10 && i%3 != 2 && reply.Header.Get("Retry-After") != "" {
			return
		}
	}
	p.Error("each set has allowed its own wrong passwords")
}

func TestFurtherSetsCountWrongPasswordsTogether(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := gatewayPlanet{testplanet.New(t, "fra/a1", "fra/b1", "fra/c1")}
		for _, machine := range []string{"fra/b1", "fra/c1"} {
			p.Eventually(func() error {
				if sets := p.Call(machine, "_system", "GET /sets").String(); strings.Count(sets, `"state":"up"`) != 3 {
					return fmt.Errorf("%s does not reach all sets: %s", machine, sets)
				}
				return nil
			})
		}
		p.Stop("fra/a")
		wrong := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("eve:wrong"))
		for i := range 20 { // too few for one set
			if p.open([]string{"fra/b1", "fra/c1"}[i%2], "GET /_fabric/_system/_api/collection", wrong).StatusCode == http.StatusTooManyRequests {
				return
			}
		}
		t.Error("each set has allowed its own wrong passwords")
	})
}

type gatewayDevice struct {
	*paho.Client
	payloads chan string
}

func (p gatewayPlanet) connectDevice(machine, user, password string, overSocket bool) gatewayDevice {
	p.Helper()
	var conn net.Conn
	if overSocket {
		socket, _, err := websocket.Dial(p.Ctx(), p.URL(machine)+"/mqtt", &websocket.DialOptions{Subprotocols: []string{"mqtt"}})
		p.Must(err)
		conn = websocket.NetConn(p.Ctx(), socket, websocket.MessageBinary)
	} else {
		var err error
		conn, err = testnet.Dial(p.Context(), "tcp", p.Find(machine)[0].Config.HTTP.Listen)
		p.Must(err)
	}
	p.Cleanup(func() { _ = conn.Close() })
	d, expiry := gatewayDevice{payloads: make(chan string, 16)}, uint32(600)
	d.Client = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), OnPublishReceived: []func(paho.PublishReceived) (bool, error){
		func(r paho.PublishReceived) (bool, error) { d.payloads <- string(r.Packet.Payload); return true, nil }}})
	_, err := d.Connect(p.Ctx(), &paho.Connect{ClientID: fmt.Sprint("socket-", overSocket), Username: user, UsernameFlag: true, Password: []byte(password),
		PasswordFlag: true, Properties: &paho.ConnectProperties{SessionExpiryInterval: &expiry}})
	p.Must(err)
	return d
}

func (p gatewayPlanet) subscribe(d gatewayDevice, topic string) {
	p.Helper()
	_, err := d.Subscribe(p.Ctx(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic, QoS: 1}}})
	p.Must(err)
}

func (p gatewayPlanet) publish(d gatewayDevice, topic string, retain bool) {
	p.Helper()
	_, err := d.Publish(p.Ctx(), &paho.Publish{Topic: topic, QoS: 1, Retain: retain, Payload: []byte(topic)})
	p.Must(err)
}

// receive waits for a payload, or with "" for the end of the connection.
func (p gatewayPlanet) receive(d gatewayDevice, want string) {
	p.Helper()
	got := ""
	select {
	case got = <-d.payloads:
	case <-d.Done():
	case <-p.Ctx().Done():
		got = "nothing"
	}
	if got != want {
		p.Errorf("the device has got %q, want %q", got, want)
	}
}

func (p gatewayPlanet) checkRevokedKey() {
	secret := field(p.Call("fra/c2", "shop", `POST /key {"keyid": "brief"}`), "key").Str()
	feed, device := p.open("fra/c2", "GET /_fabric/shop/_api/changes", "Authorization: apikey "+secret), p.connectDevice("fra/c2", "shop:apikey", secret, false)
	p.Call("fra/c2", "shop", "DELETE /key/brief")
	_, err := p.Try("fra/b1", "shop", "GET /document/c/one", "Authorization: apikey "+secret)
	p.WantError(err, " 401 ")
	p.expectEnd(feed)
	p.receive(device, "")
}

func (p gatewayPlanet) checkMove() {
	device := p.connectDevice("fra/c2", "shop:apikey", key, true)
	p.subscribe(device, "queued")
	p.publish(device, "retained", true)
	p.Call("fra/a1", "shop", `PUT /query/properties {"slowQueryThreshold": 0}`)
	since := field(p.Call("fra/a1", "shop", "POST /changes/ticket?collection=c"), "since").Str()
	feed, live := p.open("fra/a1", "GET /_fabric/shop/_api/changes"), p.open("fra/a1", `POST /_fabric/shop/_api/live {"query": "FOR d IN c RETURN d"}`)
	cursor := field(p.Call("fra/a1", "shop", `POST /cursor {"query": "FOR i IN 1..9 RETURN i", "batchSize": 1}`), "id").Str()
	p.Call("fra/c2", "shop", "PUT /cursor/"+cursor)
	p.Call("fra/a1", "shop", `POST /document/c {"_key": "before"}`)

	p.Move("shop", "fra/c")
	p.expectEnd(feed)
	p.expectEnd(live)
	p.receive(device, "")
	_, err := p.Try("fra/a1", "shop", "PUT /cursor/"+cursor)
	p.WantError(err, "cursor-not-found")
	p.expect(p.open("fra/b1", "GET /_fabric/shop/_api/changes?collection=c&since="+since), "before")
	p.Query("fra/c2", "shop", "RETURN 'tracked'")
	p.expect(p.open("fra/a1", "GET /_fabric/shop/_api/query/slow"), "tracked")
	p.publish(p.connectDevice("fra/b1", "shop:apikey", key, false), "queued", false)
	device = p.connectDevice("fra/a1", "shop:apikey", key, true)
	p.receive(device, "queued")
	p.subscribe(device, "retained")
	p.receive(device, "retained")
}

func (p gatewayPlanet) checkShards() {
	p.Call("fra/a1", "shop", `POST /streams/spread?global=true {"placement": {"shardBy": "_key", "shards": 2}}`)
	p.Move("shop.s1of2", "fra/b")
	p.Move("shop.s2of2", "fra/c")
	device := p.connectDevice("fra/a1", "shop:apikey", key, false)
	p.subscribe(device, "spread/#")
	for i := range 6 {
		p.publish(device, fmt.Sprint("spread/", i), false)
		p.receive(device, fmt.Sprint("spread/", i))
	}

	p.Call("fra/a1", "shop", `PUT /subject-limits {"streams": 1}`)
	ticket := "Authorization: bearer " + field(p.Call("fra/a1", "shop", `POST /ticket {"attributes": {"user": "joe"}}`), "ticket").Str()
	p.Eventually(func() error { // a set notices new limits within a second
		first := p.open("fra/a1", "GET /_fabric/shop/_api/changes", ticket, "Selvedge-Region: s1of2")
		defer first.Body.Close()
		p.exchangeAccounts()
		second := p.open("fra/a1", "GET /_fabric/shop/_api/changes", ticket, "Selvedge-Region: s2of2")
		defer second.Body.Close()
		if first.StatusCode != http.StatusOK || second.StatusCode != http.StatusTooManyRequests {
			return fmt.Errorf("feeds of one end user in two sets: %s, %s", first.Status, second.Status)
		}
		return nil
	})

	ticket = "Authorization: bearer " + field(p.Call("fra/a1", "shop", `POST /ticket {"attributes": {"user": "kim"}}`), "ticket").Str()
	p.runJob(ticket)
	_, err := p.Try("fra/a1", "shop", "GET /document/c/one", ticket, "X-C8-Async: store")
	p.WantError(err, " 429 ")
}

func (p gatewayPlanet) exchangeAccounts() {
	for range 3 { // up, down to the owners, and down to their followers
		p.Fixture.Owner("fra").Service().FlushFollowers()
	}
}

// asAcme sends a request to the fabric _system of the tenant acme.
func (p gatewayPlanet) asAcme(machine, request string, headers ...string) *http.Response {
	p.Helper()
	return p.open(machine, strings.Replace(request, " ", " /_tenant/acme/_fabric/_system/_api", 1), headers...)
}

// checkStorage stores 100 kB in a tenant's _system, of which set b has a passive copy, and as much in a shard there.
func (p gatewayPlanet) checkStorage() {
	p.Call("fra/b1", "_system", `PUT /plan/small {"limits": {"stored-bytes": 150000}}`)
	p.Call("fra/b1", "_system", `POST /tenant {"name": "acme", "email": "root@acme.example", "passwd": "hay stack", "plan": "small"}`)
	p.expect(p.asAcme("fra/c2", `POST /collection {"name": "global"}`), `"error":false`)
	p.expect(p.asAcme("fra/c2", `POST /collection {"name": "sharded", "placement": {"shardBy": "_key", "shards": 2}}`), `"error":false`)
	first := p.Fixture.Owner("fra")
	for _, shard := range []string{"_system.s1of2", "_system.s2of2"} {
		p.Eventually(func() error { return first.MoveToSet(p.Ctx(), "acme", shard, "b", true) })
	}
	for _, collection := range []string{"global", "sharded"} {
		p.expect(p.asAcme("fra/c2", "POST /document/"+collection+` {"text": "`+strings.Repeat("x", 100_000)+`"}`), "_rev")
	}
	p.exchangeAccounts()
	p.Eventually(func() error {
		p.Must(p.asAcme("fra/a1", "GET /version").Body.Close()) // the last measurement may have run during the write
		stored, _ := field(field(p.Call("fra/b1", "shop", "GET /usage?tenant=acme"), "limits").Items()[0], "used").Int64()
		if meter, _ := first.Service().Accounting(); stored/100_000 != 2 || meter.LimitUsageOf("acme").StoredBytes != stored {
			return fmt.Errorf("%d bytes are stored", stored)
		}
		return nil
	})
	p.exchangeAccounts()
	p.expect(p.asAcme("fra/b1", `POST /document/sharded {}`), "stored-bytes")
}

func (p gatewayPlanet) checkFirstSetDown() {
	p.Stop("fra/a1")
	p.expect(p.asAcme("fra/b1", `POST /document/sharded {}`), "stored-bytes")
	token := field(p.Call("fra/c2", "_system", `POST /_open/auth {"username": "ann", "password": "hay stack"}`), "jwt").Str()
	for _, request := range []string{"GET /nearest", "GET /datacenter/all", "GET /datacenter/local", "GET /web/app", "PUT /collection/c/truncate"} {
		p.Call("fra/b1", "shop", request, "Authorization: bearer "+token)
	}
	p.Stop("fra/b1") // its audit entries must outlast it
	p.Start("fra/a1")
	p.Start("fra/b1")
	p.Eventually(func() error {
		log := string(value.AppendJSON(nil, p.Call("fra/c2", "_system", "GET /audit?user=ann")))
		if strings.Count(log, `"signIn"`) != 1 || strings.Count(log, `"truncateCollection"`) != 1 {
			return fmt.Errorf("audit log: %s", log)
		}
		return nil
	})
}
