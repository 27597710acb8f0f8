package mqtt

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// newFleet returns a broker with the role "vehicle", whose holders may publish and subscribe below vehicles/@device.
func newFleet(t *testing.T) *broker {
	t.Helper()
	b := newBroker(t, api.Limits{})
	b.setTopics("vehicle", "vehicles/@device/#")
	return b
}

// setTopics stores a role that may publish and subscribe to the patterns.
func (b *broker) setTopics(role string, patterns ...string) {
	b.t.Helper()
	rules := `{"topics":{"` + strings.Join(patterns, `":["publish","subscribe"],"`) + `":["publish","subscribe"]}}`
	must(b.t, b.access.SetRole(b.t.Context(), "demo", "_system", access.Role{Name: role, Rules: value.Lazy(rules)}))
}

// ticket issues a ticket (a signed token with roles and attributes) that is valid for an hour.
func (b *broker) ticket(attributes string, roles ...string) string {
	b.t.Helper()
	scope := access.Scope{Fabric: "_system", Roles: roles, Attributes: value.Lazy(attributes)}
	text, _, err := b.access.Delegate(b.t.Context(), "apikey "+rootKey, false, scope, time.Hour)
	must(b.t, err)
	return text
}

func (b *broker) vehicleTicket(name string) string {
	return b.ticket(`{"device":"`+name+`"}`, "vehicle")
}

// vehicle holds the connection options of a device. Its session is persistent, and its client id is always the same.
type vehicle struct {
	user     string
	password string
	chain    []*x509.Certificate
	will     string // the topic; empty for none
}

// vehicleConn presents certificates as a connection with TLS does.
type vehicleConn struct {
	remoteConn
	chain []*x509.Certificate
}

func (c vehicleConn) PeerCertificates() []*x509.Certificate { return c.chain }

// dial sends CONNECT and leaves the answer unread.
func (v vehicle) dial(b *broker) *device {
	b.t.Helper()
	near, far := net.Pipe()
	d := &device{t: b.t, conn: near, incoming: make(chan *packets.Packet, 1000), ended: make(chan struct{})}
	server := b.server
	b.serving.Go(func() {
		defer close(d.ended)
		server.Serve(context.Background(), vehicleConn{remoteConn{far}, v.chain})
	})
	b.serving.Go(d.read)
	b.t.Cleanup(d.dropConnection)
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Connect}, Connect: packets.ConnectParams{ProtocolName: []byte("MQTT"),
		ClientIdentifier: "same", UsernameFlag: true, Username: []byte(cmp.Or(v.user, "00:1b")), PasswordFlag: v.password != "", Password: []byte(v.password),
		WillFlag: v.will != "", WillTopic: v.will, WillPayload: []byte("off")}}
	p.Properties.SessionExpiryInterval, p.Properties.SessionExpiryIntervalFlag = 86_400, true
	d.write(p.ConnectEncode)
	return d
}

func (v vehicle) connect(b *broker) *device {
	b.t.Helper()
	d := v.dial(b)
	d.resumed = d.expect(packets.Connack).SessionPresent
	return d
}

// expectTopics acknowledges all messages until the server is silent, and compares their topics in any order.
func (d *device) expectTopics(want ...string) {
	d.t.Helper()
	var got []string
	for p := d.next(); p != nil; p = d.next() {
		if got = append(got, p.TopicName); p.FixedHeader.Qos == 1 {
			d.sendAck(packets.Puback, p.PacketID)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		d.t.Errorf("the device gets %q, want %q", got, want)
	}
}

func (d *device) expectPublish(topic string, want packets.Code) {
	d.t.Helper()
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1, Retain: true}, PacketID: 1, TopicName: topic, Payload: []byte("1")}
	d.write(p.PublishEncode)
	if got := d.next(); got == nil || got.FixedHeader.Type != packets.Puback || got.ReasonCode != want.Code {
		d.t.Fatalf("publishing %s gives %+v, want %v", topic, got, want)
	}
}

func (d *device) expectSubscribe(filter string, want byte) {
	d.t.Helper()
	if got := d.subscribe(filter, 1); got != want {
		d.t.Fatalf("subscribing to %s gives %#x, want %#x", filter, got, want)
	}
	synctest.Wait() // so that no later message is delivered as a retained one
}

func (b *broker) createStream(name string) {
	b.t.Helper()
	_, err := api.StreamsOf(b.service).Create(b.t.Context(), b.callAs(rootKey), api.StreamInfo{Name: name})
	must(b.t, err)
}

func TestTopicPatternsKeepDevicesApart(t *testing.T) {
	t.Parallel()
	for _, ownStream := range []string{"never", "first", "later"} {
		synctest.Test(t, func(t *testing.T) {
			b := newFleet(t)
			if ownStream == "first" {
				b.createStream("vehicles")
			}
			a, other := vehicle{password: b.vehicleTicket("a")}.connect(b), vehicle{password: b.vehicleTicket("b")}.connect(b)
			other.expectPublish("vehicles/b/old", packets.CodeSuccess)
			a.expectPublish("vehicles/a/old", packets.CodeSuccess)
			a.expectSubscribe("vehicles/a/#", 1)
			a.expectTopics("vehicles/a/old")
			if ownStream == "later" {
				b.createStream("vehicles")
			}
			for _, topic := range []string{"vehicles/b/x", "vehicles", "vehicles/ab", "news/a", "mqtt/vehicles/a", "other"} {
				a.expectPublish(topic, packets.ErrNotAuthorized)
			}
			for _, filter := range []string{"#", "vehicles/#", "vehicles/+/old", "+/a/#", "vehicles/b/#", "news/#", "mqtt/#", "$share/g/vehicles/#", "$share/vehicles/a/#"} {
				a.expectSubscribe(filter, packets.ErrNotAuthorized.Code)
			}
			vehicle{password: b.vehicleTicket("c"), will: "vehicles/b/state"}.dial(b).expectCode(packets.ErrNotAuthorized)
			root := b.connect("root", rootKey, 0)
			root.expectPublish("vehicles/a/new", packets.CodeSuccess)
			other.expectPublish("vehicles/b/new", packets.CodeSuccess)
			a.expectTopics("vehicles/a/new")
			root.expectSubscribe("vehicles/b/#", 1)
			root.expectTopics("vehicles/b/new", "vehicles/b/old")
		})
	}
}

// The names of the shared subscriptions are chosen to collide if a name and its filter were simply concatenated.
func TestSharedGroupsKeepDevicesApart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		root, backend := b.connect("root", rootKey, 0), b.connect("backend", rootKey, 0)
		backend.expectSubscribe("$share/g:vehicles:a/vehicles/b/#", 1)
		backend.expectSubscribe("$share/g/vehicles/b/#", 1)
		a := vehicle{password: b.vehicleTicket("a")}.connect(b)
		a.subscribe("$share/g/vehicles/a/vehicles/b/#", 1) // it may be refused, but must take nothing from the other group
		a.expectSubscribe("$share/g/vehicles/a/#", 1)
		for _, topic := range []string{"vehicles/b/1", "vehicles/b/2", "vehicles/a/1"} {
			root.expectPublish(topic, packets.CodeSuccess)
		}
		a.expectTopics("vehicles/a/1")
		backend.expectTopics("vehicles/b/1", "vehicles/b/1", "vehicles/b/2", "vehicles/b/2")
	})
}

func TestDeviceCannotTakeSharedMessagesOfDefaultStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		b.setTopics("vehicle", "@device/#")
		root, backend := b.connect("root", rootKey, 0), b.connect("backend", rootKey, 0)
		backend.expectSubscribe("$share/g/#", 1)
		vehicle{password: b.vehicleTicket("mqtt")}.connect(b).expectSubscribe("$share/g/mqtt/#", 1)
		root.expectPublish("a", packets.CodeSuccess)
		root.expectPublish("b", packets.CodeSuccess)
		backend.expectTopics("a", "b")
	})
}

func TestStoredSessionFollowsNarrowerPatterns(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newFleet(t)
			v, root := vehicle{password: b.vehicleTicket("a")}, b.connect("root", rootKey, 0)
			a := v.connect(b)
			for _, filter := range []string{"vehicles/a/jobs", "vehicles/a/keys", "$share/g/vehicles/a/keys"} {
				a.expectSubscribe(filter, 1)
			}
			root.expectPublish("vehicles/a/keys", packets.CodeSuccess)
			a.expect(packets.Publish) // both stay unacknowledged
			a.expect(packets.Publish)
			b.setTopics("vehicle", "vehicles/@device/jobs")
			a.expectCode(packets.ErrNotAuthorized)
			a.dropConnection()
			root.expectPublish("vehicles/a/keys", packets.CodeSuccess)
			root.expectPublish("vehicles/a/jobs", packets.CodeSuccess)
			if restart {
				root.dropConnection()
				b.restart()
			}
			v.connect(b).expectTopics("vehicles/a/jobs")
		})
	}
}

// Even the topic pattern # gives no access to streams that hold copies of other data, such as dead letters and change events.
func TestPatternsDoNotOpenDerivedStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFleet(t)
		streams := api.StreamsOf(b.service)
		b.setTopics("all", "#")
		must(t, stream.EnsureDerived(t.Context(), b.fabric, "dead", false, "news"))
		_, err := b.service.CreateCollection(t.Context(), b.callAs(rootKey), api.CollectionRequest{Name: "orders", Events: true})
		must(t, err)
		d := vehicle{password: b.ticket(`{}`, "all")}.connect(b)
		d.expectPublish("dead/forged", packets.CodeSuccess) // the stream does not exist for the device, so this is a topic of the default stream
		for _, name := range []string{"dead", "orders:events"} {
			c := new(api.Call)
			must(t, b.service.Begin(t.Context(), c, &api.Envelope{Authorization: "bearer " + b.ticket(`{}`, "all"), MQTT: true}))
			if _, err := streams.Read(t.Context(), c, name, api.FromEarliest); err == nil || streams.MayPublish(c, name) == nil {
				t.Errorf("the pattern # opens %s", name)
			}
		}
		dead, err := streams.Read(t.Context(), b.callAs(rootKey), "dead", api.FromEarliest)
		must(t, err)
		if m, found, _ := dead.TryNext(); found {
			t.Errorf("the device has published %+v as a dead letter", m)
		}
	})
}
