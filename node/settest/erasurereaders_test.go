package settest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/eclipse/paho.golang/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// newChatShop has the regions eu and ch at fra, with the stream chat. The location syd is their outsider.
func newChatShop(t *testing.T) erasureShop {
	s := newErasureShop(testplanet.New(t, "fra/a1", "syd/a1"), "eu", "ch")
	s.await(`POST /streams/chat?global=true {"placement": {"by": "_key"}}`)
	s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "GET /streams/chat/messages") })
	return s
}

func (s erasureShop) say(keys ...string) {
	s.Helper()
	for _, k := range keys {
		s.await(fmt.Sprintf(`POST /streams/chat/messages [{"key": %q, "value": 1}]`, k))
	}
}

func (s erasureShop) dialSocket(machine, path string, headers ...string) *websocket.Conn {
	s.Helper()
	header := http.Header{"Authorization": {"apikey " + key}}
	for _, line := range headers {
		name, text, _ := strings.Cut(line, ": ")
		header.Set(name, text)
	}
	socket, _, err := websocket.Dial(s.Context(), s.URL(machine)+path, &websocket.DialOptions{HTTPHeader: header})
	s.Must(err)
	socket.SetReadLimit(-1)
	s.Cleanup(func() { _ = socket.CloseNow() })
	return socket
}

// readKeys returns the regional keys in the frames of a socket, followed by "closed" and the reason if it ends before it falls silent.
func (s erasureShop) readKeys(socket *websocket.Conn) string {
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
	defer cancel()
	var keys []string
	for pattern := regexp.MustCompile(`"key":"(eu:[a-z0-9/]+)"`); ; {
		_, frame, err := socket.Read(ctx)
		if err != nil && ctx.Err() == nil {
			keys = append(keys, "closed", err.Error())
		}
		if err != nil {
			return strings.Join(keys, " ")
		}
		for _, match := range pattern.FindAllSubmatch(frame, -1) {
			keys = append(keys, string(match[1]))
		}
	}
}

func (s erasureShop) wantKeys(name string, socket *websocket.Conn, pattern string) {
	s.Helper()
	if got := s.readKeys(socket); !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
		s.Errorf("%s has got %q, want %q", name, got, pattern)
	}
}

// stall fills the connections that get the results of a request, and then lets each gateway block in one more write. It takes the
// request with a place for a text.
func (s erasureShop) stall(request string) {
	s.Helper()
	for _, size := range []int{550_000, 560_000, 1} {
		s.await(fmt.Sprintf(request, strings.Repeat("x", size)))
		s.Pass(time.Second)
	}
}

func TestStalledSocketsGetNoErasedMessage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newChatShop(t)
		const reader, kept = "/_ws/ws/v2/reader/persistent/demo/shop/chat?messageId=earliest", "(eu:bob ){3}eu:bob/2 eu:bob/4"
		consumer := func(machine, name string) *websocket.Conn {
			return s.dialSocket(machine, "/_ws/ws/v2/consumer/persistent/demo/shop/chat/"+name+"?subscriptionInitialPosition=earliest")
		}
		readers, consumers := map[string]*websocket.Conn{}, map[string]*websocket.Conn{}
		for _, machine := range []string{"fra/a1", "syd/a1"} {
			readers[machine], consumers[machine] = s.dialSocket(machine, reader), consumer(machine, machine[:3])
		}
		earlier := consumer("syd/a1", "earlier")
		s.stall(`POST /streams/chat/messages [{"key": "eu:bob", "value": "%s"}]`)
		s.say("eu:ana/1", "eu:bob/2", "eu:ana/3", "eu:bob/4")
		s.Pass(5 * time.Second)
		s.wantKeys("a consumer that has stalled without an erasure", earlier, "(eu:bob ){3}eu:ana/1 eu:bob/2 eu:ana/3 eu:bob/4")

		s.await(erasureOf("eu:ana"), `"complete":true`)
		for machine := range readers {
			s.wantKeys("the consumer at "+machine, consumers[machine], "(eu:bob ){3}closed .*an erasure has run.*")
			s.wantKeys("the reader at "+machine, readers[machine], kept)
			s.wantKeys("the next consumer at "+machine, consumer(machine, machine[:3]), kept)
		}
	})
}

func TestStalledFeedsGetNoErasedChange(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newChatShop(t)
		const path = "/_fabric/shop/_ws/changes?collection=people"
		feeds := map[string]*websocket.Conn{
			"of all regions": s.dialSocket("fra/a1", path),
			"at an outsider": s.dialSocket("syd/a1", path),
			"of one region":  s.dialSocket("fra/a1", path, "Selvedge-Region: eu"),
		}
		s.stall(`POST /document/people?overwrite=true {"_key": "bob", "region": "eu", "text": "%s"}`)
		s.insert("ana")
		prompt := s.dialSocket("syd/a1", path)
		s.Pass(5 * time.Second)
		eu, err := s.Node("fra").Fabric("demo", "shop.eu")
		s.Must(err)
		ordered, err := fabric.NewOrderedFeed(eu, "start", "people")
		s.Must(err)
		_, err = ordered.Next(s.Ctx()) // reads the later changes ahead
		s.Must(err)

		s.await(erasureOf("eu:ana"), `"complete":true`)
		if m, err := ordered.Next(s.Ctx()); fabric.CodeOf(err) != fabric.HistoryGone {
			t.Errorf("the ordered feed has got %d changes, and %v", len(m.Changes), err)
		}
		for name, socket := range feeds {
			s.wantKeys("the feed "+name, socket, "(eu:bob ){3}closed .*history-gone.*")
		}
		s.insert("cat")
		s.wantKeys("a prompt feed", prompt, "eu:ana eu:cat")
	})
}

// slowDevice is an MQTT client that acknowledges only when it is told to.
type slowDevice struct {
	*testplanet.Planet
	conn net.Conn
}

func (s erasureShop) newSlowDevice(machine, filter string, qos byte, window uint16) slowDevice {
	s.Helper()
	conn, err := testnet.Dial(s.Context(), "tcp", s.Find(machine)[0].Config.HTTP.Listen)
	s.Must(err)
	s.Cleanup(func() { _ = conn.Close() })
	d := slowDevice{s.Planet, conn}
	d.send(&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, CleanStart: true, ClientID: fmt.Sprint("slow", qos), Username: "shop:apikey",
		UsernameFlag: true, Password: []byte(key), PasswordFlag: true, Properties: &packets.Properties{ReceiveMaximum: &window}})
	d.read()
	d.send(&packets.Subscribe{PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: filter, QoS: qos}}, Properties: &packets.Properties{}})
	if ack, ok := d.read().(*packets.Suback); !ok || ack.Reasons[0] != qos {
		s.Fatalf("the subscription to %s has got %v", filter, ack)
	}
	return d
}

func (d slowDevice) send(p io.WriterTo) { _, _ = p.WriteTo(d.conn) } // read notices a closed connection

// read returns nil if the connection is closed or silent.
func (d slowDevice) read() packets.Packet {
	d.Must(d.conn.SetReadDeadline(time.Now().Add(5 * time.Second)))
	p, err := packets.ReadPacket(d.conn)
	if err != nil {
		return nil
	}
	return p.Content
}

// acknowledgeAll acknowledges some messages and all that follow, and returns the topics of those.
func (d slowDevice) acknowledgeAll(held ...packets.Packet) string {
	var topics []string
	for i := 0; ; i++ {
		if i == len(held) {
			held = append(held, d.read())
			if p, ok := held[i].(*packets.Publish); ok {
				topics = append(topics, p.Topic)
			}
		}
		switch p := held[i].(type) {
		case *packets.Publish:
			if p.QoS == 1 {
				d.send(&packets.Puback{PacketID: p.PacketID, Properties: &packets.Properties{}})
			} else {
				d.send(&packets.Pubrec{PacketID: p.PacketID, Properties: &packets.Properties{}})
			}
		case *packets.Pubrel:
			d.send(&packets.Pubcomp{PacketID: p.PacketID, Properties: &packets.Properties{}})
		default:
			return strings.Join(topics, " ")
		}
	}
}

// The messages of ch fill the client's window, so those of eu wait at its connection.
func TestStalledDeviceGetsNoErasedMessage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newChatShop(t)
		devices := []slowDevice{s.newSlowDevice("fra/a1", "chat/#", 1, 3), s.newSlowDevice("syd/a1", "chat/#", 2, 3)}
		held := make([][]packets.Packet, len(devices))
		s.say("eu:bob/0")
		for _, d := range devices {
			d.acknowledgeAll()
		}
		s.say("ch:cat/1", "ch:cat/2", "ch:cat/3")
		for i, d := range devices {
			held[i] = []packets.Packet{d.read(), d.read(), d.read()}
		}
		s.say("eu:bob/1", "eu:ana/2", "eu:bob/3", "eu:ana/4", "eu:bob/5")
		s.Pass(time.Second)
		s.await(erasureOf("eu:ana"), `"complete":true`)
		for i, d := range devices {
			if got := d.acknowledgeAll(held[i]...); got != "chat/eu:bob/1 chat/eu:bob/3 chat/eu:bob/5" {
				t.Errorf("device %d has got %q", i, got)
			}
		}
	})
}

func TestReadersOfAnOldCopyEndWithTheVerdict(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "lon/a1"), "eu")
		s.await(`POST /collection {"name": "mails"}`)
		s.await(`POST /document/mails?waitForSync=true [{"_key": "a"}, {"_key": "b"}]`)
		s.await(`POST /streams/news?global=true {}`)
		startOnImage := takeImage(s.Planet, "fra/a1")
		s.await(`POST /document/mails {"_key": "later"}`)
		s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /document/mails/later") })
		heal := s.Cut("fra", "lon")
		s.Must(startOnImage())
		s.await("GET /document/mails/b")

		device := s.newSlowDevice("fra/a1", "news/#", 1, 1)
		s.await(`POST /streams/news/messages [{"key": "1", "value": 1}, {"key": "2", "value": 2}]`)
		first := device.read()
		idle := s.dialSocket("fra/a1", "/_fabric/shop/_ws/changes")
		shop, err := s.Node("fra").Fabric("demo", "shop")
		s.Must(err)
		service, call := s.Node("fra").Service(), &api.Call{Tenant: "demo", FabricName: "shop", Fabric: shop}
		listing, err := service.List(s.Ctx(), call, "mails", api.Page{Limit: 2})
		s.Must(err)
		defer listing.Close()
		export, err := service.ExportQuery(s.Ctx(), call, &api.QueryRequest{Text: "FOR m IN mails RETURN m"})
		s.Must(err)
		defer export.Close()

		heal()
		awaitRefusal(s.Planet, "shop", "GET /document/mails/b")
		if got := device.acknowledgeAll(first); first == nil || got != "" {
			t.Errorf("the device has got %v, and then %q", first, got)
		}
		s.wantKeys("an idle feed", idle, "closed .*"+oldCopy+".*")
		s.WantError(listing.Each(s.Ctx(), func(*api.Document) error { return nil }), oldCopy)
		s.WantError(export.Each(s.Ctx(), func(value.Value) error { return nil }), oldCopy)
	})
}
