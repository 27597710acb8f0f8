package http_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/gob"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/mqtt"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/regioncall"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// publishWorld has the placed stream orders and the global stream news. Its clients use the outsider.
type publishWorld struct {
	*regionWorld
	writer      []string
	onCall      func(region string) error // runs before the member serves a call
	authorities []*credential.Authority
}

// lastRelease gives the locations the level of 0.4.0. Its members decline the copies of wills, so they run nothing but commands.
var lastRelease = with(func(c *node.Config) { c.Fixture.SetFeatureLevel(c, feature.Oldest) })

func newPublishWorld(t *testing.T) *publishWorld {
	w := &publishWorld{regionWorld: newRegionWorld(t, lastRelease), onCall: func(string) error { return nil }}
	w.good(202, "POST", ordersStream, `{"placement":{"by":"_key"}}`)
	w.good(202, "POST", base+"/streams/news", "")
	w.writer = w.caller("writer", `{"collections":{"orders":["read","write"],"news":["read","write"]}}`)
	w.interceptAll(func(ctx context.Context, method string, in regional.Inbound, serve regional.Handler) ([]byte, error) {
		if method == "mqtt-will.1" {
			return nil, regioncall.Declined("does not know the method " + method)
		}
		if method != "command" {
			t.Errorf("a member gets the call %s", method)
		}
		if err := w.onCall(in.Region); err != nil {
			return nil, err
		}
		return serve(ctx, in)
	})
	w.use(w.outsider)
	return w
}

func (w *publishWorld) stored(name string) value.Value {
	w.t.Helper()
	defer func(s *Server) { w.server = s }(w.server)
	w.server = w.member
	return w.good(200, "GET", ordersStream+"/messages", "", region.Header, name)
}

func usIsDown(name string) error {
	if name == "us" {
		return api.Fail(api.RegionUnreachable, "us is down")
	}
	return nil
}

func TestPublishingSplitsByRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		const list = `[{"key":"eu:a","value":1,"due":5,"eventTime":6,"properties":{"p":"q"}},{"key":"us:a","value":2},{"key":"eu:a","value":3}]`
		w.onCall = usIsDown
		if a := w.call("POST", ordersStream+"/messages", list, "Idempotency-Key", "k"); !strings.Contains(a.body, "failed in us, and took effect in eu") {
			t.Errorf("while us is down: %s", a.body)
		}
		w.onCall = func(string) error { return nil }
		ids := field(t, w.good(202, "POST", ordersStream+"/messages", list, "Idempotency-Key", "k"), "result").Items()
		w.good(404, "POST", ordersStream+"/messages?global=false", list)
		w.good(404, "POST", base+"/streams/c8locals.news/publish", "1")
		w.good(400, "POST", ordersStream+"/messages", "[]")
		w.good(404, "POST", ordersStream+"/messages", `[{"key":"eu:a","value":0},{"key":"mars:a","value":0}]`)
		wantMessageValues(t, w.stored("eu"), "1 3")
		w.good(202, "POST", ordersStream+"/publish?key=us:a;b", "\xff\xfe\x00")
		w.good(202, "POST", ordersStream+"/messages", `[{"key":"us:c","payload":"MQ=="}]`)
		all := w.stored("eu").String() + w.stored("us").String()
		for _, want := range []string{`"due":5`, `"eventTime":6`, `"p":"q"`, ids[1].String() + `,"key":"us:a"`, `"us:a;b","payload":"//4A"`, `"payload":"MQ=="`} {
			if !strings.Contains(all, want) {
				t.Errorf("%s lacks %s", all, want)
			}
		}
	})
}

func TestEachFrameGetsItsOwnOutcome(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		w.onCall = usIsDown
		socket, _ := w.dialStream(w.listen(), "producer", "", w.writer)
		frames := [][2]string{
			{`"key":"eu:a"`, `"messageId"`}, {`"key":"us:a"`, "region-unreachable"}, {`"key":"eu:a"`, `"messageId"`},
			{`"key":"mars:a"`, "region-not-found"}, {`"key":"eu:a","properties":1`, "bad-parameter"}, {`"key":"eu:a"`, `"messageId"`},
		}
		for i, frame := range frames {
			text := fmt.Appendf(nil, `{%s,"payload":%q}`, frame[0], base64.StdEncoding.EncodeToString(fmt.Append(nil, i)))
			_ = socket.Write(t.Context(), websocket.MessageText, text) // a failure shows in the answer
		}
		for _, frame := range frames {
			if _, answer, err := socket.Read(t.Context()); !strings.Contains(string(answer), frame[1]) {
				t.Errorf("%s: %s, %v", frame, answer, err)
			}
		}
		wantMessageValues(t, w.stored("eu"), "0 2 5")
	})
}

// pipedDevice is an MQTT client with a persistent session.
type pipedDevice struct {
	w       *publishWorld
	version byte
	conn    net.Conn
	in      *bufio.Reader
	ended   chan struct{}
}

type certifiedPipe struct {
	net.Conn
	chain []*x509.Certificate
}

func (c certifiedPipe) PeerCertificates() []*x509.Certificate { return c.chain }

func (w *publishWorld) writerLogin() packets.ConnectParams {
	return packets.ConnectParams{Password: []byte(strings.TrimPrefix(w.writer[1], "apikey "))}
}

func (w *publishWorld) connect(version byte, login packets.ConnectParams, chain ...*x509.Certificate) *pipedDevice {
	w.t.Helper()
	server, err := mqtt.New(mqtt.Config{Service: w.server.Service(), Backend: w.server.Backend(), Authorities: w.authorities,
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	if err != nil {
		w.t.Fatal(err)
	}
	conn, other := net.Pipe()
	d := &pipedDevice{w, version, conn, bufio.NewReader(conn), make(chan struct{})}
	go func() {
		defer close(d.ended)
		server.Serve(w.t.Context(), certifiedPipe{other, chain})
		server.Close()
	}()
	w.t.Cleanup(d.close)
	login.ProtocolName, login.ClientIdentifier, login.UsernameFlag, login.PasswordFlag = []byte("MQTT"), "d", true, true
	p := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: version, Connect: login,
		Properties: packets.Properties{SessionExpiryInterval: 3600, SessionExpiryIntervalFlag: true}}
	d.write(p.ConnectEncode)
	if ack := w.readPacket(d.in); ack[1] != 0 {
		w.t.Fatalf("CONNACK %x", ack)
	}
	return d
}

func (d *pipedDevice) close() {
	_ = d.conn.Close()
	<-d.ended
}

func (d *pipedDevice) write(encode func(*bytes.Buffer) error) {
	var out bytes.Buffer
	if err := encode(&out); err != nil {
		d.w.t.Fatal(err)
	}
	_, _ = out.WriteTo(d.conn) // a failure shows when the answer is read
}

// publish sends a message whose payload is its id.
func (d *pipedDevice) publish(id uint16, qos byte, topic string) {
	p := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: qos}, ProtocolVersion: d.version, PacketID: id,
		TopicName: topic, Payload: fmt.Append(nil, id)}
	d.write(p.PublishEncode)
}

// inOneBatch holds message 1 on its way to eu until the server has queued all that send publishes. The region us is down.
func (d *pipedDevice) inOneBatch(send func()) {
	held, release := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() { close(held) })
	d.w.onCall = func(name string) error {
		hold()
		<-release
		return usIsDown(name)
	}
	d.publish(1, 1, "orders/eu:a")
	<-held
	send()
	_, _ = d.conn.Write([]byte{packets.Pingreq << 4, 0})
	_, _ = d.in.Discard(2) // PINGRESP
	close(release)
}

// expect reads acknowledgements, each given as its id with any reason code after a colon.
func (d *pipedDevice) expect(acks string) {
	d.w.t.Helper()
	for want := range strings.FieldsSeq(acks) {
		ack := append(d.w.readPacket(d.in), 0, 0)
		if got := strings.TrimSuffix(fmt.Sprintf("%d:%x", ack[1], ack[2]), ":0"); got != want {
			d.w.t.Fatalf("got %s, want %s of %s", got, want, acks)
		}
	}
}

func (w *publishWorld) writesCounted() (writes uint64) {
	for _, s := range []*Server{w.member, w.outsider} {
		s.Service().EachTenant(func(_ string, used api.UsageCounters) { writes += used.Requests[operation.Writes] })
	}
	return writes
}

func TestFailedRegionRepeatsNoOtherMessage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		d, before := w.connect(5, w.writerLogin()), w.writesCounted()
		d.inOneBatch(func() {
			d.publish(2, 1, "orders/mars:a")
			d.publish(3, 2, "orders/eu:a")
			d.publish(3, 2, "orders/eu:a")
			d.publish(4, 1, "orders/eu:a")
			d.publish(5, 1, "orders/us:a")
			d.publish(6, 2, "news/a")
			d.publish(7, 1, "orders/us:a")
			d.publish(8, 1, "orders/eu:a")
		})
		d.expect("1 2:83 3:83 3:83 4 6 8")
		if reason := w.readPacket(d.in); reason[0] != packets.ErrServerBusy.Code {
			t.Errorf("DISCONNECT %x", reason)
		}
		d.close()
		if counted := w.writesCounted() - before; counted != 2 {
			t.Errorf("two batches count as %d writes", counted)
		}
		w.onCall = func(string) error { return nil }
		d = w.connect(5, w.writerLogin())
		d.publish(5, 1, "orders/us:a")
		d.publish(6, 2, "news/a")
		d.publish(7, 1, "orders/us:a")
		d.expect("5 6 7")
		wantMessageValues(t, w.stored("eu"), "1 4 8")
		wantMessageValues(t, w.stored("us"), "5 7")
		wantMessageValues(t, w.good(200, "GET", base+"/streams/news/messages", ""), "6")
	})
}

func TestNoMessageOvertakesARefusalInMQTT3(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		d := w.connect(4, w.writerLogin())
		d.inOneBatch(func() {
			for i, topic := range []string{"orders/eu:a", "orders/mars:a", "orders/eu:a", "news/a"} {
				d.publish(uint16(i+2), 1, topic)
			}
		})
		d.expect("1 2")
		if _, err := d.in.ReadByte(); err == nil {
			t.Error("the connection stays open")
		}
		wantMessageValues(t, w.stored("eu"), "1 2")
		wantMessageValues(t, w.good(200, "GET", base+"/streams/news/messages", ""), "")
	})
}

func TestWillsReachTheirRegionAfterDrain(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newPublishWorld(t)
		w.converge()
		for _, w.server = range []*Server{w.outsider, w.member} {
			login := w.writerLogin()
			login.WillFlag, login.WillRetain, login.WillTopic, login.WillPayload = true, true, "orders/eu:a", []byte("1")
			d := w.connect(5, login)
			expired, cancel := context.WithCancel(t.Context())
			cancel()
			w.server.Backend().Drain(expired)
			w.server.Backend().Abort()
			d.close()
		}
		w.planet.Stop("fra")
		w.planet.Start("fra")
		w.member = w.gateway("fra")
		w.use(w.member)
		wantMessageValues(t, w.stored("eu"), "1 1")
		if count := field(t, w.good(200, "GET", base+"/collection/orders-retained/count", "", euRegionHeader...), "count"); count.String() != "1" {
			t.Errorf("%s retained messages", count)
		}
	})
}

// certify returns a client certificate that only the next connections' server trusts.
func (w *publishWorld) certify(role string) *x509.Certificate {
	check := func(err error) {
		if err != nil {
			w.t.Fatal(err)
		}
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "a"}, NotAfter: time.UnixMilli(w.server.Service().Now()).Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(err)
	certificate, err := x509.ParseCertificate(der)
	check(err)
	authority, err := credential.NewAuthority("fleet", credential.Mapping{Roles: []string{role}})
	check(err)
	check(authority.Load(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	w.authorities = append(w.authorities, authority)
	return certificate
}

func TestRegionChecksDevicesAgain(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(*publishWorld) *pipedDevice{
		"ticket": func(w *publishWorld) *pipedDevice {
			ticket, _ := w.good(201, "POST", base+"/ticket", `{"roles":["lamp"]}`).Get("ticket")
			return w.connect(5, packets.ConnectParams{Password: []byte(ticket.Str())})
		},
		"token": func(w *publishWorld) *pipedDevice {
			token := w.trustIssuer("a", "lamp").Token(time.UnixMilli(w.server.Service().Now()), "ann", nil)
			return w.connect(5, packets.ConnectParams{Username: []byte("bearer"), Password: []byte(token)})
		},
		"certificate": func(w *publishWorld) *pipedDevice { return w.connect(5, packets.ConnectParams{}, w.certify("lamp")) },
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newPublishWorld(t)
				w.good(200, "PUT", base+"/role/lamp", `{"topics":{"orders/eu:a":["publish"]}}`)
				d := connect(w)
				d.publish(1, 1, "orders/eu:a")
				d.publish(2, 1, "orders/eu:b")
				d.expect("1 2:87")

				w.onCall = func(name string) error {
					w.setPolicy(name, region.Refuse)
					return nil
				}
				d.publish(3, 1, "orders/eu:a")
				d.expect("3:83")
				w.setPolicy("eu", region.Forward)

				status := make(chan int, 1)
				w.onCall = func(string) error {
					status <- w.call("PUT", base+"/role/lamp", `{"topics":{"orders/eu:b":["publish"]}}`).status
					w.converge()
					return nil
				}
				d.publish(4, 1, "orders/eu:a")
				if got := <-status; got != 200 {
					t.Errorf("changing the role: %d", got)
				}
				d.close()
				wantMessageValues(t, w.stored("eu"), "1")
			})
		})
	}
}

// Version 0.4.0 sends the messages of a connection in this call until it has heard from all locations.
func TestMemberServesThePublishCall(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(202, "POST", ordersStream, `{"placement":{"by":"_key"}}`)
		var body bytes.Buffer
		err := gob.NewEncoder(&body).Encode([]struct {
			Stream, Key         string
			Properties, Payload []byte
			JSON                bool
		}{{"orders", "eu:a", []byte("{}"), []byte("1"), true}})
		if err == nil {
			w.converge()
			_, err = w.outsider.Service().Regions.Call(t.Context(), regionRef("eu"), "publish", body.Bytes())
		}
		if err != nil {
			t.Fatal(err)
		}
		wantMessageValues(t, w.good(200, "GET", ordersStream+"/messages", "", euRegionHeader...), "1")
	})
}
