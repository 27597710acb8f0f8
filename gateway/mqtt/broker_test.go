package mqtt

import (
	"bufio"
	"bytes"
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

const rootKey = "demo.root.secret"

// broker is a location with one fabric in memory, which has the stream "news". It runs in a synctest bubble.
type broker struct {
	api.Planet
	t            *testing.T
	fabric       *fabric.Fabric
	access       *access.Access
	service      *api.Service
	server       *Server
	serving      sync.WaitGroup
	db           *memory.DB
	close        func()
	limits       api.Limits
	tenantLimits api.TenantLimits // a test may change them while the server is idle

	quotaErr error // the result of fabric.Config.CheckGrowth
}

func (b *broker) Fabric(string, string) (*fabric.Fabric, error)   { return b.fabric, nil }
func (b *broker) Local() api.Location                             { return api.Location{Name: "fra"} }
func (b *broker) ListFabrics(string) []api.FabricInfo             { return nil }
func (b *broker) MeshState(string, string) (api.MeshState, error) { return api.MeshState{}, nil }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newBroker(t *testing.T, limits api.Limits) *broker {
	t.Helper()
	b := &broker{t: t, db: memory.New(memory.Options{}), limits: limits}
	b.open(true)
	t.Cleanup(func() { b.close() })
	_, err := api.StreamsOf(b.service).Create(t.Context(), b.callAs(rootKey), api.StreamInfo{Name: "news"})
	must(t, err)
	return b
}

// open starts the fabric and the server on b.db. With bootstrap it also creates the fabric and the root user.
func (b *broker) open(bootstrap bool) {
	t, machine := b.t, env.Real()
	var err error
	b.fabric, err = fabric.Open(fabric.Config{Name: "_system", DB: b.db, Env: machine, Options: fabric.Options{Number: 1},
		CheckGrowth: func() error { return b.quotaErr }})
	must(t, err)
	if bootstrap {
		must(t, b.fabric.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "demo/_system", Name: "fra"}))
	}
	b.access, err = access.Open(access.Config{System: b.fabric, Clock: machine.Clock, Rand: machine.Rand, Home: "demo", Operations: operation.Denials(), CheapHashes: true})
	must(t, err)
	if bootstrap {
		_, err = b.access.Bootstrap(t.Context(), access.Root{APIKey: rootKey, NoPassword: true})
		must(t, err)
	}
	coordinator := partition.Start(partition.Config{Clock: machine.Clock, Rand: machine.Rand})
	b.service = api.New(api.Config{Planet: b, Delivery: func(string, string) (*partition.Coordinator, error) { return coordinator, nil },
		Access: b.access, Env: machine, Limits: b.limits, TenantLimits: func(string) *api.TenantLimits { return &b.tenantLimits }})
	b.close = func() {
		b.serving.Wait()
		b.server.Close()
		coordinator.Stop()
		b.service.Close()
		b.access.Close()
		must(t, b.fabric.Close())
	}
	b.restart()
}

// crash restarts the broker from the current contents of the store, as after kill -9. The caller must pass all open connections.
func (b *broker) crash(connections ...interface{ dropConnection() }) {
	stored := b.db.Clone()
	for _, c := range connections {
		c.dropConnection()
	}
	b.close()
	b.db = stored
	b.open(false)
}

// restart replaces the MQTT server, discarding its in-memory state.
func (b *broker) restart() {
	var err error
	b.server, err = New(Config{Service: b.service, Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	must(b.t, err)
}

// callAs returns an API call that is authenticated with key.
func (b *broker) callAs(key string) *api.Call {
	var c api.Call
	must(b.t, b.service.Begin(b.t.Context(), &c, &api.Envelope{Authorization: "apikey " + key}))
	return &c
}

// keyWithRight creates an API key with one permission on the stream "news".
func (b *broker) keyWithRight(name, right string) string {
	return b.keyWithRole(name, `{"collections":{"news":["`+right+`"]}}`)
}

// keyWithRole creates an API key and a role of the same name.
func (b *broker) keyWithRole(name, role string) string {
	ctx := b.t.Context()
	rules, err := value.Parse([]byte(role), value.DefaultLimits)
	must(b.t, err)
	must(b.t, b.access.SetRole(ctx, "demo", "_system", access.Role{Name: name, Rules: rules}))
	key, err := b.access.CreateKey(ctx, "demo", "root", name, "")
	must(b.t, err)
	must(b.t, b.access.SetRoles(ctx, access.Holder{Tenant: "demo", Name: name, IsAPIKey: true}, "_system", []string{name}))
	return key
}

// publish publishes each payload to the topic news/a through the API.
func (b *broker) publish(payloads ...string) {
	for _, p := range payloads {
		_, err := api.StreamsOf(b.service).Publish(b.t.Context(), b.callAs(rootKey), "news", []api.StreamMessage{{Key: "a", Payload: []byte(p)}})
		must(b.t, err)
	}
}

// device is an MQTT 5 client that a test drives packet by packet.
type device struct {
	t        *testing.T
	conn     net.Conn
	incoming chan *packets.Packet
	ended    chan struct{} // closed when the server has finished with the connection
	resumed  bool          // CONNACK said that a session is present
}

// connect starts or resumes a client's session. expiry is the Session Expiry Interval in seconds; 0 omits it.
func (b *broker) connect(client, key string, expiry uint32) *device {
	b.t.Helper()
	d := b.dial(client, apiKeyUser, key, expiry)
	d.resumed = d.expect(packets.Connack).SessionPresent
	return d
}

// remoteConn gives a pipe the address of a device.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7), Port: 1234} }

// dial sends CONNECT and leaves the answer unread.
func (b *broker) dial(client, user, password string, expiry uint32) *device {
	b.t.Helper()
	near, far := net.Pipe()
	d := &device{t: b.t, conn: near, incoming: make(chan *packets.Packet, 1000), ended: make(chan struct{})}
	server := b.server
	b.serving.Go(func() { defer close(d.ended); server.Serve(context.Background(), remoteConn{far}) })
	b.serving.Go(d.read)
	b.t.Cleanup(d.dropConnection)
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Connect}, Connect: packets.ConnectParams{ProtocolName: []byte("MQTT"),
		ClientIdentifier: client, UsernameFlag: true, Username: []byte(user), PasswordFlag: true, Password: []byte(password)}}
	p.Properties.SessionExpiryInterval, p.Properties.SessionExpiryIntervalFlag = expiry, expiry > 0
	d.write(p.ConnectEncode)
	return d
}

func (d *device) read() {
	in := bufio.NewReader(d.conn)
	for {
		first, err := in.Peek(1)
		if err != nil {
			return
		}
		kind := first[0] >> 4
		if kind != packets.Connack && kind != packets.Suback && kind != packets.Unsuback {
			if p, err := readNewPacket(in, 5, initialBufferBytes); err == nil {
				d.incoming <- p
			}
			continue
		}
		head, _ := in.Peek(2) // the server decodes none of these; they are shorter than 128 bytes
		whole, _ := in.Peek(2 + int(head[1]))
		p := &packets.Packet{FixedHeader: packets.FixedHeader{Type: kind}, SessionPresent: kind == packets.Connack && whole[2] == 1, ReasonCode: whole[len(whole)-1]}
		if kind == packets.Connack {
			p.ReasonCode = whole[3]
		}
		_, _ = in.Discard(len(whole))
		d.incoming <- p
	}
}

func (d *device) write(encode func(*bytes.Buffer) error) {
	d.t.Helper()
	var text bytes.Buffer
	must(d.t, encode(&text))
	_, err := d.conn.Write(text.Bytes())
	must(d.t, err)
}

// dropConnection closes the connection without DISCONNECT, and waits until the server is done with it.
func (d *device) dropConnection() {
	_ = d.conn.Close()
	<-d.ended
}

// next returns the next packet, or nil after ten seconds of virtual time.
func (d *device) next() *packets.Packet {
	select {
	case p := <-d.incoming:
		return p
	case <-time.After(10 * time.Second):
		return nil
	}
}

func (d *device) expect(kind byte) *packets.Packet {
	d.t.Helper()
	p := d.next()
	if p == nil || p.FixedHeader.Type != kind || p.ReasonCode >= packets.ErrUnspecifiedError.Code {
		d.t.Fatalf("the device gets %+v, want a packet of type %d without an error", p, kind)
	}
	return p
}

func (d *device) sendAck(kind byte, id uint16) {
	d.t.Helper()
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: kind}, PacketID: id}
	if kind == packets.Pubrel {
		p.FixedHeader.Qos = 1
	}
	d.write(func(to *bytes.Buffer) error { return encode(to, p) })
}

// subscribe sends SUBSCRIBE, and returns the reason code of SUBACK.
func (d *device) subscribe(filter string, qos byte) byte {
	d.t.Helper()
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Subscribe, Qos: 1}, PacketID: 1, Filters: packets.Subscriptions{{Filter: filter, Qos: qos}}}
	d.write(p.SubscribeEncode)
	return d.next().ReasonCode
}

func (d *device) unsubscribe(filter string) {
	d.t.Helper()
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Unsubscribe, Qos: 1}, PacketID: 1, Filters: packets.Subscriptions{{Filter: filter}}}
	d.write(p.UnsubscribeEncode)
	d.expect(packets.Unsuback)
}

// publish sends a message with QoS 2 and the packet id 1, and waits for PUBREC.
func (d *device) publish(payload string) {
	d.t.Helper()
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 2}, PacketID: 1, TopicName: "news/a", Payload: []byte(payload)}
	d.write(p.PublishEncode)
	d.expect(packets.Pubrec)
}
