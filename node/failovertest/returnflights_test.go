package failovertest_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// exactReceiver is a persistent MQTT session at ams that follows the receiver's rules for QoS 2 across connections, which paho's client does not.
type exactReceiver struct {
	p    returnPlanet
	conn net.Conn
	held map[uint16]bool // the packet ids that await PUBREL
	got  []string        // the payloads that it has passed to its application
}

// connect tries again while the location is busy.
func (r *exactReceiver) connect() {
	r.p.Helper()
	expiry := uint32(3600)
	for began := time.Now(); time.Since(began) < time.Minute; r.p.Pass(100 * time.Millisecond) {
		conn, err := testnet.Dial(r.p.Context(), "tcp", r.p.Machine("ams").Config.HTTP.Listen)
		r.p.Must(err)
		r.p.Cleanup(func() { _ = conn.Close() })
		r.conn = conn
		r.send(&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: "device", Username: "shop:apikey", UsernameFlag: true,
			Password: []byte(testplanet.Key), PasswordFlag: true, Properties: &packets.Properties{SessionExpiryInterval: &expiry}})
		reply, err := packets.ReadPacket(conn)
		r.p.Must(err)
		if code := reply.Content.(*packets.Connack).ReasonCode; code == 0 {
			return
		} else if code != packets.ConnackServerBusy {
			r.p.Fatalf("CONNACK has the code %#x", code)
		}
		_ = conn.Close()
	}
	r.p.Fatal("the session is still refused")
}

func (r *exactReceiver) send(packet packets.Packet) {
	r.p.Helper()
	_, err := packet.WriteTo(r.conn)
	r.p.Must(err)
}

// receive handles packets until there is a pause. It misses each PUBLISH that contains "missed", and sends no PUBREC, unless it is healthy.
func (r *exactReceiver) receive(healthy bool) {
	for {
		r.p.Must(r.conn.SetReadDeadline(time.Now().Add(3 * time.Second)))
		packet, err := packets.ReadPacket(r.conn)
		if err != nil {
			return
		}
		switch m := packet.Content.(type) {
		case *packets.Publish:
			if !r.held[m.PacketID] && (healthy || !strings.Contains(string(m.Payload), "missed")) {
				r.held[m.PacketID], r.got = true, append(r.got, string(m.Payload))
			}
			if healthy {
				r.send(&packets.Pubrec{PacketID: m.PacketID, Properties: &packets.Properties{}})
			}
		case *packets.Pubrel:
			delete(r.held, m.PacketID)
			r.send(&packets.Pubcomp{PacketID: m.PacketID, Properties: &packets.Properties{}})
		}
	}
}

func (r *exactReceiver) wantOnce(texts ...string) {
	r.p.Helper()
	for _, text := range texts {
		if n := len(slices.DeleteFunc(slices.Clone(r.got), func(payload string) bool { return !strings.Contains(payload, text) })); n != 1 {
			r.p.Errorf("the device has got %q %d times: %v", text, n, r.got)
		}
	}
	if len(r.held) > 0 {
		r.p.Errorf("the device would discard the next messages with the packet ids %v", r.held)
	}
}

// The flights are those of a cursor, of a shared subscription, of a part in a region, and of a transaction that is refused.
func TestFlightsWithQoS2ContinueWithTheirCopies(t *testing.T) {
	for _, leaves := range []bool{false, true} {
		t.Run(fmt.Sprint("leaves=", leaves), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) { returnWithFlights(t, leaves) })
		})
	}
}

func returnWithFlights(t *testing.T, leaves bool) {
	p := returnRegion(t)
	p.Failover(returnAfter, "shop.eu")
	p.do("ams", "POST /streams/orders", "POST /streams/jobs", `POST /streams/visits?global=true {"placement": {"by": "_key"}}`,
		`POST /collection {"name": "sales", "events": true}`)
	p.Settle("shop", "shop.eu")
	r := &exactReceiver{p: p, held: map[uint16]bool{}}
	r.connect()
	for i, filter := range []string{"orders/#", "$share/workers/jobs/#", "visits/#", "sales:events/#"} {
		r.send(&packets.Subscribe{PacketID: uint16(i + 1), Subscriptions: []packets.SubOptions{{Topic: filter, QoS: 2}}, Properties: &packets.Properties{}})
	}
	r.receive(true)
	p.Settle("shop", "shop.eu")
	requests := []string{`POST /document/sales {"_key": "a", "v": "refused"}`}
	texts := []string{"refused", "winner"}
	for _, name := range []string{"orders", "jobs", "visits"} {
		requests = append(requests, fmt.Sprintf(`POST /streams/%s/messages [{"key": "eu:later", "value": "%[1]s held"}, {"key": "eu:later", "value": "%[1]s missed"}]`, name))
		texts = append(texts, name+" held", name+" missed")
	}
	heal := p.evict("ams", requests...)
	p.awaitMembers("shop.eu", 2)
	r.receive(false)
	if len(r.held) != 4 {
		t.Fatalf("before the return the device has got %v", r.got)
	}
	p.do("syd", `POST /document/sales {"_key": "a", "v": "winner"}`)
	if leaves { // then the session stores a handover of its part
		r.send(&packets.Disconnect{Properties: &packets.Properties{}})
		p.Pass(time.Second)
	}
	f := p.Fabric("ams", "shop")
	p.awaitCopy("shop", func() {
		f.RefuseWrites("test", "the replay must pause, so that the device returns before it")
		heal()
	})
	p.Pass(100 * time.Millisecond)
	f.AllowWrites("test")
	r.connect()
	p.awaitReturn()
	p.awaitMembers("shop.eu", 3)
	for range 2 { // the second connection must find nothing left
		r.receive(true)
		r.connect()
		r.receive(true)
	}
	r.wantOnce(texts...)
	p.await("ams", "GET /mesh/events", "discarded 1 message of the stream sales:events", "MQTT session ")
}
