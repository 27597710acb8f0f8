package http_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

const clicksStream = base + "/streams/clicks"

// subscribeWorld adds the sharded stream clicks. All connections to one server share its MQTT gateway.
type subscribeWorld struct {
	*publishWorld
	gateways map[*Server]*mqtt.Server
}

func newSubscribeWorld(t *testing.T) *subscribeWorld {
	w := &subscribeWorld{&publishWorld{regionWorld: newRegionWorld(t, lastRelease)}, map[*Server]*mqtt.Server{}}
	w.good(202, "POST", ordersStream, `{"placement":{"by":"_key"}}`)
	w.good(202, "POST", clicksStream, `{"placement":{"shardBy":"_key","shards":2}}`)
	w.good(202, "POST", base+"/streams/mqtt", "")
	w.writer = w.caller("writer", `{"collections":{"orders":["read","write"],"clicks":["read","write"],"mqtt":["read","write"]}}`)
	for _, s := range []*Server{w.member, w.outsider} {
		gateway, err := mqtt.New(mqtt.Config{Service: s.Service(), Backend: s.Backend(), Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
		if err != nil {
			t.Fatal(err)
		}
		w.gateways[s] = gateway
		t.Cleanup(gateway.Close)
	}
	return w
}

func atMemberAndOutsider(t *testing.T, test func(*testing.T, *subscribeWorld)) {
	for _, place := range []string{"member", "outsider"} {
		t.Run(place, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newSubscribeWorld(t)
				if place == "outsider" {
					w.use(w.outsider)
				}
				test(t, w)
			})
		})
	}
}

// subscriber is an MQTT 5 client with a persistent session.
type subscriber struct {
	*pipedDevice
	present bool
}

func (w *subscribeWorld) subscriber(id string, clean bool, window uint16) *subscriber {
	conn, other := socketPair(w.t)
	d := &subscriber{pipedDevice: &pipedDevice{w.publishWorld, 5, conn, bufio.NewReader(conn), make(chan struct{})}}
	gateway := w.gateways[w.server]
	go func() {
		defer close(d.ended)
		gateway.Serve(w.t.Context(), other)
	}()
	w.t.Cleanup(d.close)
	login := w.writerLogin()
	login.ProtocolName, login.ClientIdentifier, login.UsernameFlag, login.PasswordFlag, login.Clean = []byte("MQTT"), id, true, true, clean
	p := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: 5, Connect: login,
		Properties: packets.Properties{SessionExpiryInterval: 3600, SessionExpiryIntervalFlag: true, ReceiveMaximum: window}}
	d.write(p.ConnectEncode)
	_, ack := d.next(packets.Connack)
	d.present = ack[0] == 1
	return d
}

// socketPair returns the ends of a connection whose buffers let both sides write at once.
func socketPair(t testing.TB) (client, server net.Conn) {
	listener := testnet.Listen(t)
	client, err := testnet.Dial(t.Context(), "tcp", listener.Addr().String())
	if err == nil {
		server, err = listener.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	return client, server
}

// next reads a packet, which must have one of some types.
func (d *subscriber) next(kinds ...byte) (header packets.FixedHeader, body []byte) {
	d.w.t.Helper()
	_ = d.conn.SetReadDeadline(time.Now().Add(time.Minute))
	first, err := d.in.ReadByte()
	if err == nil {
		_ = header.Decode(first) // a bad one has an unexpected type
		header.Remaining, _, err = packets.DecodeLength(d.in)
	}
	if body = make([]byte, header.Remaining); err == nil {
		_, err = io.ReadFull(d.in, body)
	}
	if err != nil || !slices.Contains(kinds, header.Type) {
		d.w.t.Fatalf("got a packet of type %d, want %v: %q, %v", header.Type, kinds, body, err)
	}
	return header, body
}

func (d *subscriber) message() packets.Packet {
	d.w.t.Helper()
	return d.decode(d.next(packets.Publish))
}

func (d *subscriber) decode(header packets.FixedHeader, body []byte) packets.Packet {
	p := packets.Packet{FixedHeader: header, ProtocolVersion: 5}
	if header.Type != packets.Publish {
		p.PacketID = uint16(body[0])<<8 | uint16(body[1])
	} else if err := p.PublishDecode(body); err != nil {
		d.w.t.Fatal(err)
	}
	return p
}

func (d *subscriber) subscribe(filter string, qos byte, want byte) {
	d.w.t.Helper()
	p := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Subscribe, Qos: 1}, ProtocolVersion: 5, PacketID: 1,
		Filters: packets.Subscriptions{{Filter: filter, Qos: qos}}}
	d.write(p.SubscribeEncode)
	if _, ack := d.next(packets.Suback); ack[len(ack)-1] != want {
		d.w.t.Fatalf("SUBACK of %s is %x, want %x", filter, ack[len(ack)-1], want)
	}
}

func (d *subscriber) ack(kind byte, id uint16) {
	_, _ = d.conn.Write([]byte{kind << 4, 2, byte(id >> 8), byte(id)}) // a failure shows when the next packet is read
}

// disconnect returns once the server has stored the session.
func (d *subscriber) disconnect() {
	_, _ = d.conn.Write([]byte{packets.Disconnect << 4, 0})
	<-d.ended
}

// receive acknowledges messages with QoS 1 or 2, and returns them as TOPIC=PAYLOAD, in their order for each topic.
func (d *subscriber) receive(count, window int) string {
	d.w.t.Helper()
	var got []packets.Packet
	for open := 0; len(got) < count || open > 0; {
		switch p := d.decode(d.next(packets.Publish, packets.Pubrel)); {
		case p.FixedHeader.Type == packets.Pubrel:
			d.ack(packets.Pubcomp, p.PacketID)
			open--
		case p.FixedHeader.Qos == 1:
			d.ack(packets.Puback, p.PacketID)
			got = append(got, p)
		default:
			d.ack(packets.Pubrec, p.PacketID)
			if got, open = append(got, p), open+1; open > window {
				d.w.t.Fatalf("%d messages are in flight", open)
			}
		}
	}
	slices.SortStableFunc(got, func(a, b packets.Packet) int { return strings.Compare(a.TopicName, b.TopicName) })
	var text []string
	for _, p := range got {
		text = append(text, p.TopicName+"="+string(p.Payload))
	}
	return strings.Join(text, " ")
}

func (d *subscriber) want(messages string) {
	d.w.t.Helper()
	if got := d.receive(len(strings.Fields(messages)), 1000); got != messages {
		d.w.t.Fatalf("got %s, want %s", got, messages)
	}
}

// clickAll publishes a number under some keys, which are in both shards, and returns the messages as receive does.
func (w *subscribeWorld) clickAll(values ...int) string {
	var list, want []string
	for _, key := range strings.Fields("a b c d e f") {
		for _, v := range values {
			list, want = append(list, fmt.Sprintf(`{"key":%q,"value":%d}`, key, v)), append(want, fmt.Sprintf("clicks/%s=%d", key, v))
		}
	}
	w.good(202, "POST", clicksStream+"/messages", "["+strings.Join(list, ",")+"]")
	return strings.Join(want, " ")
}

func TestMQTTSessionResumesInAllShards(t *testing.T) {
	t.Parallel()
	atMemberAndOutsider(t, func(t *testing.T, w *subscribeWorld) {
		w.clickAll(0)
		d := w.subscriber("d", false, 100)
		d.subscribe("clicks/#", 2, 2)
		w.clickAll(1)
		topics, slots := map[uint16]string{}, map[uint16]bool{}
		for range 6 {
			p := d.message()
			topics[p.PacketID], slots[p.PacketID>>8] = p.TopicName, true
		}
		if len(topics) != 6 || len(slots) != 2 {
			t.Fatalf("the packet ids are %v", topics)
		}
		received := slices.Min(slices.Collect(maps.Keys(topics)))
		d.ack(packets.Pubrec, received)
		d.next(packets.Pubrel)
		d.close()

		d = w.subscriber("d", false, 100)
		for range 6 {
			p := d.decode(d.next(packets.Publish, packets.Pubrel))
			if isRelease := p.FixedHeader.Type == packets.Pubrel; isRelease != (p.PacketID == received) || !isRelease && (topics[p.PacketID] != p.TopicName || !p.FixedHeader.Dup) {
				t.Fatalf("packet %d of type %d has %q, after %v", p.PacketID, p.FixedHeader.Type, p.TopicName, topics)
			}
		}
		for id := range topics {
			if id != received {
				d.ack(packets.Pubrec, id)
				d.next(packets.Pubrel)
			}
			d.ack(packets.Pubcomp, id)
		}
		d.disconnect()

		want := w.clickAll(2, 3, 4)
		if listed := w.sendUnchecked("GET", clicksStream+"/stats", "").Body.String(); !strings.Contains(listed, `"backlog":18`) {
			t.Errorf("the subscriptions are %s", listed)
		}
		d = w.subscriber("d", false, 2)
		if got := d.receive(18, 2); got != want || !d.present {
			t.Errorf("got %s, want %s", got, want)
		}
		d.disconnect()
		w.subscriber("d", true, 2).disconnect()
		if listed := w.good(200, "GET", clicksStream+"/subscriptions", "").String(); strings.Contains(listed, "mqtt:") {
			t.Errorf("after a clean start the subscriptions are %s", listed)
		}
	})
}

func TestMQTTWildcardsCoverPlacedStreams(t *testing.T) {
	t.Parallel()
	atMemberAndOutsider(t, func(t *testing.T, w *subscribeWorld) {
		const retained = 600 // a shard has more than it has packet ids
		producer, want := w.subscriber("p", true, 100), []string{}
		for i := range retained {
			p := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1, Retain: true}, ProtocolVersion: 5, PacketID: uint16(i + 1),
				TopicName: fmt.Sprintf("clicks/%03d", i), Payload: []byte("r")}
			producer.write(p.PublishEncode)
			want = append(want, p.TopicName+"=r")
		}
		for range retained {
			producer.next(packets.Puback)
		}
		d := w.subscriber("d", false, 50)
		d.subscribe("#", 1, 1)
		d.want(strings.Join(want, " "))
		for i, topic := range []string{"clicks/a", "orders/eu:a", "orders/us:a", "plain"} {
			producer.publish(uint16(i+1), 1, topic)
		}
		d.want("clicks/a=1 orders/eu:a=2 orders/us:a=3 plain=4")

		unsubscribe := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsubscribe, Qos: 1}, ProtocolVersion: 5, PacketID: 1, Filters: packets.Subscriptions{{Filter: "#"}}}
		d.write(unsubscribe.UnsubscribeEncode)
		d.next(packets.Unsuback)
		d.subscribe("clicks/b", 1, 1)
		w.clickAll(5)
		d.want("clicks/b=5")
	})
}

func TestMQTTSubscriptionFindsALaterStream(t *testing.T) {
	t.Parallel()
	atMemberAndOutsider(t, func(t *testing.T, w *subscribeWorld) {
		w.good(202, "DELETE", clicksStream, "")
		d := w.subscriber("d", false, 50)
		d.subscribe("clicks/#", 1, 1)
		d.disconnect()
		w.good(202, "POST", clicksStream, `{"placement":{"shardBy":"_key","shards":2}}`)
		want := w.clickAll(1, 2)
		w.subscriber("d", false, 50).want(want)
	})
}

func TestMQTTGroupSharesAllShardsWithPulls(t *testing.T) {
	t.Parallel()
	atMemberAndOutsider(t, func(t *testing.T, w *subscribeWorld) {
		d := w.subscriber("d", false, 50)
		d.subscribe("$share/work/clicks/#", 2, 2)
		d.want(w.clickAll(1, 2))
		d.disconnect()
		w.clickAll(3)
		if pulled := w.good(200, "POST", clicksStream+"/subscriptions/work/pull?limit=10&wait=30", ""); field(t, pulled, "result").Len() == 0 ||
			strings.Contains(pulled.String(), `"value":2`) {
			t.Errorf("a pull gets %s", pulled)
		}
	})
}

func TestMQTTRefusesWhatItCannotServe(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSubscribeWorld(t)
		w.setPolicy("us", region.Refuse)
		w.use(w.outsider)
		d := w.subscriber("d", false, 50)
		for _, filter := range []string{"orders/#", "orders/us:ana/#", "$share/g/orders/#"} {
			d.subscribe(filter, 1, packets.ErrNotAuthorized.Code)
		}
		d.subscribe("+/status", 1, 1) // no key of orders can be this
		d.subscribe("orders/eu:ana/#", 1, 1)
		d.disconnect()
		w.good(202, "POST", ordersStream+"/messages", `[{"key":"eu:bob/cart","value":1},{"key":"eu:ana/cart","value":2}]`)
		w.subscriber("d", false, 50).want("orders/eu:ana/cart=2")

		parent, err := w.planet.Node("syd").Fabric("demo", "_system")
		if err != nil {
			t.Fatal(err)
		}
		v := parent.View()
		defer v.Close()
		heads := 0
		err = parent.Streams().EachRecordKey(v, "mqtt/", "mqtt0", func(key string) bool {
			data, _, _ := parent.Streams().Record(v, key)
			if heads += strings.Count(string(data), `"parts"`); strings.Contains(string(data), "eu:ana") {
				t.Errorf("the parent stores %s", data)
			}
			return true
		})
		if err != nil || heads != 1 {
			t.Errorf("%d sessions have parts, %v", heads, err)
		}
	})
}

func TestMQTTLeadingWildcardGoesOnWithoutAHiddenRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newSubscribeWorld(t)
		w.setPolicy("us", region.Refuse)
		producer := w.subscriber("p", true, 10)
		w.use(w.outsider)
		d := w.subscriber("d", false, 50)
		d.subscribe("#", 1, 1)
		for i, topic := range []string{"orders/us:a", "orders/eu:a", "plain"} {
			producer.publish(uint16(i+1), 1, topic)
		}
		d.want("orders/eu:a=2 plain=3")
	})
}

func TestRemovingAnMQTTSessionFromAllShards(t *testing.T) {
	t.Parallel()
	atMemberAndOutsider(t, func(t *testing.T, w *subscribeWorld) {
		d := w.subscriber("d", false, 50)
		d.subscribe("clicks/#", 1, 1)
		d.disconnect()
		name := field(t, w.good(200, "GET", clicksStream+"/subscriptions", ""), "result").Items()[0].Str()
		w.good(200, "DELETE", clicksStream+"/subscriptions/"+name, "")
		if w.subscriber("d", false, 50).present {
			t.Error("the session is still there")
		}
	})
}
