package failovertest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const returnOrphans = "have handled messages that an eviction has discarded"

// startReaders gives a location a subscription and a pipeline that read the stream orders. The pipeline also reads the changes of sales.
func (p returnPlanet) startReaders(at string) {
	p.do(at, "POST /streams/orders", `POST /collection {"name": "sales"}`, `PUT /streams/orders/subscriptions/mail {"type": "shared"}`,
		`PUT /pipelines/copy {"text": "@App:placement('everywhere') CREATE STREAM orders (n LONG); CREATE SOURCE sales WITH (type = 'database') (n LONG); `+
			`CREATE TABLE LOCAL seen (n LONG); INSERT INTO seen SELECT n FROM orders; INSERT INTO seen SELECT n FROM sales;"}`)
	p.Settle("shop")
}

const returnSeen = "FOR d IN seen SORT d.n RETURN d.n"

func TestHandledEventsOfRefusedWritesAreReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.startReaders("ams")
		heal := p.evict("ams", `POST /document/sales [{"_key": "a", "n": 1}, {"_key": "b", "n": 2}]`, `POST /document/sales {"_key": "c", "n": 3}`,
			`POST /streams/orders/messages [{"value": {"n": 4}}]`)
		p.awaitRows("ams", returnSeen, "[1,2,3,4]")
		p.do("syd", `POST /document/sales [{"_key": "a", "n": 5}, {"_key": "c", "n": 6}]`)
		heal()
		for range 2 {
			events := returnJSON(p.await("ams", "GET /mesh/events", "discarded 2 messages of the stream sales", "(pipeline copy)", "salvage file"))
			if strings.Contains(events, "stream orders") {
				t.Errorf("a message that was published again is reported: %s", events)
			}
			p.wantHealth("ams", returnOrphans, true)
			p.awaitReturn()
			p.Restart("ams")
		}
		p.wantHealth("syd", returnOrphans, false)
	})
}

// The trigger commits at ams as the cut begins, and again when ams has returned.
func TestHandledOutputOfARedoneTriggerIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.startReaders("ams")
		p.do("ams", "POST /streams/visits", `PUT /functions/order {"stream": "visits", "code": "export default (event, db) => { db.publish('orders', {n: 1}) }"}`)
		device := p.dialDevice("orders/#")
		p.Pass(2 * time.Second)
		undo := []func(){p.Delay("ams", "iad", time.Second), p.Delay("ams", "syd", time.Second)}
		p.do("ams", `POST /streams/visits/messages [{"value": 1}]`)
		for returnField(p.Call("ams", "shop", "GET /streams/orders/messages?after=earliest"), "result").Len() == 0 {
			p.Pass(10 * time.Millisecond)
		}
		undo = append(undo, p.evict("ams"))
		p.consume("orders", "", `{"n":1}`)
		device.want(`{"n":1}`)
		device.leave()
		for _, do := range undo {
			do()
		}
		p.await("ams", "GET /mesh/events", "discarded 1 message of the stream orders", "pipeline copy, subscription mail, MQTT session ")
		p.wantHealth("ams", returnOrphans, true)
		p.awaitRows("ams", returnSeen, "[1,1]")
	})
}

func TestHandledMessagesOfAnotherEvictedLocationAreReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "lon", "syd", "tok")
		p.startReaders("ams")
		heal := p.isolate("ams", "lon")
		p.do("lon", `POST /document/sales {"_key": "a", "n": 1}`)
		p.awaitRows("ams", returnSeen, "[1]")
		p.Pass(returnAfter)
		p.awaitMembers("shop", 3)
		p.do("syd", `POST /document/sales {"_key": "a", "n": 2}`)
		heal()
		p.await("ams", "GET /mesh/events", "the eviction of lon", "of the stream sales", "(pipeline copy)")
		p.wantHealth("ams", returnOrphans, true)
	})
}

// returnDevice is a persistent MQTT session at ams.
type returnDevice struct {
	p        returnPlanet
	client   *paho.Client
	received chan *paho.Publish
}

func (p returnPlanet) dialDevice(filters ...string) returnDevice {
	p.Helper()
	d, expiry := returnDevice{p: p, received: make(chan *paho.Publish, 100)}, uint32(3600)
	conn, err := testnet.Dial(p.Context(), "tcp", p.Machine("ams").Config.HTTP.Listen)
	p.Must(err)
	p.Cleanup(func() { _ = conn.Close() })
	receive := func(m paho.PublishReceived) (bool, error) { d.received <- m.Packet; return true, nil }
	d.client = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), EnableManualAcknowledgment: true,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){receive}})
	_, err = d.client.Connect(p.Ctx(), &paho.Connect{ClientID: "device", Username: "shop:apikey", UsernameFlag: true, Password: []byte(testplanet.Key),
		PasswordFlag: true, Properties: &paho.ConnectProperties{SessionExpiryInterval: &expiry}})
	p.Must(err)
	for _, filter := range filters {
		_, err = d.client.Subscribe(p.Ctx(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: 2}}})
		p.Must(err)
	}
	return d
}

// want acknowledges the next messages, which must have these payloads.
func (d returnDevice) want(payloads ...string) {
	d.p.Helper()
	for _, want := range payloads {
		select {
		case m := <-d.received:
			if string(m.Payload) != want {
				d.p.Fatalf("the device has got %s, want %s", m.Payload, want)
			}
			d.p.Must(d.client.Ack(m))
		case <-time.After(time.Minute):
			d.p.Fatalf("the device has not got %s", want)
		}
	}
}

func (d returnDevice) leave() {
	d.p.Pass(time.Second) // the client sends its acknowledgements in the background
	d.p.Must(d.client.Disconnect(&paho.Disconnect{}))
	d.p.Pass(time.Second)
}

func TestSessionSkipsOnlyTheDeliveredOriginals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.do("ams", "POST /streams/orders")
		device := p.dialDevice("orders/#")
		p.Settle("shop")
		heal := p.evict("ams", `POST /streams/orders/messages [{"value": 1}]`, `POST /streams/orders/messages [{"value": 2}, {"value": 3}]`)
		device.want("1", "2") // 3 stays in flight
		device.leave()
		p.do("ams", `POST /streams/orders/messages [{"value": 4}]`)
		heal()
		p.await("syd", "GET /streams/orders/messages?after=earliest", `"value":4`)
		p.awaitReturn()
		p.do("ams", `POST /streams/orders/messages [{"value": 5}]`)
		p.dialDevice().want("3", "4", "5")
		p.wantHealth("ams", returnOrphans, false)
	})
}

// awaitCopy returns in the millisecond in which ams has a new copy of a scope, so before its purge.
func (p returnPlanet) awaitCopy(scope string, heal func()) {
	f := p.Fabric("ams", scope)
	before, _ := f.Membership()
	heal()
	for self := before; self == before || self == 0; self, _ = f.Membership() {
		p.Pass(time.Millisecond)
	}
}

func TestSessionDropsParkedMessagesOfAMissedErasure(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		p.do("ams", `POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
		p.Settle("shop", "shop.eu")
		device := p.dialDevice("visits/#")
		const message = `{"key": "eu:%s", "value": %d, "due": %d}`
		due := time.Now().Add(20 * time.Second).UnixMilli()
		p.do("ams", fmt.Sprintf(`POST /streams/visits/messages [%s, %s, {"key": "eu:later", "value": 3}]`,
			fmt.Sprintf(message, "erasedcanary", 1, due), fmt.Sprintf(message, "bystander", 2, due)))
		device.want("3")
		p.Pass(5 * time.Second)
		device.leave()
		p.Settle("shop", "shop.eu")
		heal := p.evict("ams")
		p.awaitMembers("shop.eu", 2)
		p.await("syd", `POST /regions/eu/erasures {"subject": "eu:erasedcanary", "now": true}`, `"complete":true`)
		p.awaitCopy("shop.eu", heal)
		p.dialDevice().want("2")
	})
}

func TestUnseenConflictsOutliveAnEvictionBesideRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		p.do("ams", `POST /collection {"name": "notes"}`, `POST /document/notes {"_key": "n", "v": 0}`)
		p.Settle("shop")
		writes := func(v int) (requests []string) {
			for _, id := range []string{"notes/n", "people/eu:erasedcanary", "people/eu:bystander"} {
				requests = append(requests, fmt.Sprintf(`PATCH /document/%s {"v": %d}`, id, v))
			}
			return requests
		}
		keysIn := func(scope string) (keys string) {
			list, _, err := p.Fabric("ams", scope).Core().Conflicts("", "", 10) // the feed would mark them as seen
			p.Must(err)
			for _, r := range list {
				keys += r.Key + " "
			}
			return keys
		}
		heal := p.evict("ams", writes(1)...)
		p.awaitMembers("shop.eu", 2)
		p.do("syd", writes(2)...)
		heal()
		p.awaitReturn()
		p.Await("ams has the conflicts", func() bool { return keysIn("shop")+keysIn("shop.eu") == "n eu:erasedcanary eu:bystander " })
		p.Settle("shop", "shop.eu")

		heal = p.evict("ams")
		p.awaitMembers("shop.eu", 2)
		p.await("syd", `POST /regions/eu/erasures {"subject": "eu:erasedcanary", "now": true}`, `"complete":true`)
		p.awaitCopy("shop.eu", heal)
		lost, err := p.Fabric("ams", "shop.eu").LostWrites(p.Ctx(), "people", "eu:erasedcanary")
		if got := keysIn("shop") + keysIn("shop.eu"); got != "n eu:bystander " || len(lost) > 0 || err != nil {
			t.Errorf("the conflicts are %q, and the erased document has %v, %v", got, lost, err)
		}
		p.awaitReturn()
		p.awaitGoneFromFiles("erasedcanary")
		p.wantHealth("ams", "nobody has seen them", true)
	})
}

// While the location recomputes a materialized query, it must not return a partial result.
func TestMaterializedQueryIsWholeOrRefusedDuringAReturn(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.do("ams", `POST /collection {"name": "items"}`, `POST /cursor {"query": "FOR i IN 1..3000 INSERT {n: i} INTO items"}`,
			`POST /collection {"name": "numbers", "materialized": "FOR d IN items RETURN {n: d.n}"}`)
		const count = "FOR d IN numbers COLLECT WITH COUNT INTO n RETURN n"
		p.awaitRows("ams", count, "[3000]")
		p.Settle("shop")
		p.awaitCopy("shop", p.evict("ams"))
		for began := time.Now(); time.Since(began) < 3*time.Second; p.Pass(20 * time.Millisecond) {
			if reply, err := p.Try("ams", "shop", fmt.Sprintf(`POST /cursor {"query": %q}`, count)); err != nil {
				p.WantError(err, " 503 ")
			} else if got := returnJSON(returnField(reply, "result")); got != "[3000]" {
				t.Fatalf("the materialized query has %s rows", got)
			}
		}
		p.awaitRows("ams", count, "[3000]")
	})
}
