package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
)

// expectAudit compares the whole audit log. Each entry is its operation, status, key, fabric, collection and count, where it has them.
func (b *broker) expectAudit(want ...string) {
	b.t.Helper()
	synctest.Wait()
	entries, err := b.service.AuditLog(b.t.Context(), b.callAs(rootKey), api.AuditQuery{Limit: 100})
	must(b.t, err)
	var got []string
	for _, e := range entries {
		var fields []string
		for _, name := range []string{"operation", "status", "key", "fabric", "collection", "count"} {
			v, _ := e.Get(name)
			if n, ok := v.Int64(); ok {
				fields = append(fields, fmt.Sprint(n))
			} else if v.Str() != "" {
				fields = append(fields, v.Str())
			}
		}
		got = append(got, strings.Join(fields, " "))
		if address, _ := e.Get("address"); address.Str() != "192.0.2.7" {
			b.t.Errorf("%v has the address %q", fields, address.Str())
		}
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("the audit log has %q, want %q", got, want)
	}
}

func (d *device) expectCode(want packets.Code) {
	d.t.Helper()
	if p := d.next(); p == nil || p.ReasonCode != want.Code {
		d.t.Fatalf("the device gets %+v, want %v", p, want)
	}
}

// publishTo sends a message with QoS 1.
func (d *device) publishTo(topic string) {
	d.t.Helper()
	p := &packets.Packet{ProtocolVersion: 5, FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1}, PacketID: 1, TopicName: topic, Payload: []byte("1")}
	d.write(p.PublishEncode)
}

func TestRefusedConnectionsAreAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		b.dial("one", apiKeyUser, "demo.root.wrong", 0).expectCode(packets.ErrBadUsernameOrPassword)
		b.dial("two", apiKeyUser, "demo.root.wrong", 0).expectCode(packets.ErrBadUsernameOrPassword)
		synctest.Wait()
		b.dial("three", "shop:"+apiKeyUser, b.keyWithRight("reader", "read"), 0).expectCode(packets.ErrNotAuthorized)
		b.expectAudit("connectByMQTT 401 _system 2", "connectByMQTT 403 reader shop")
	})
}

func TestRefusedPacketsAreAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		readerKey, writerKey := b.keyWithRight("reader", "read"), b.keyWithRight("writer", "write")
		reader, writer := b.connect("reader", readerKey, 0), b.connect("writer", writerKey, 0)
		reader.publishTo("news/private-topic")
		reader.expectCode(packets.ErrNotAuthorized)
		if code := writer.subscribe("news/#", 1); code != packets.ErrNotAuthorized.Code {
			t.Errorf("the writer subscribes with code %d", code)
		}
		b.expectAudit("publishMessages 403 reader _system news", "consumeBySocket 403 writer _system news")
	})
}

func TestRevokedConnectionIsAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		d := b.connect("reader", b.keyWithRight("reader", "read"), 0)
		must(t, b.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: "reader", IsAPIKey: true}, "_system", []string{"write"}))
		<-d.ended
		b.expectAudit("connectByMQTT 403 reader _system")
	})
}

func TestFailedCreationsOfTheDefaultStreamShareAnEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		_, err := b.service.CreateCollection(t.Context(), b.callAs(rootKey), api.CollectionRequest{Name: DefaultStream, Type: 2})
		must(t, err)
		d := b.connect("one", rootKey, 0)
		for range 3 {
			d.publishTo("sensors/1")
			d.expectCode(packets.ErrImplementationSpecificError)
		}
		b.expectAudit("createStream 409 root _system mqtt 3")
	})
}

func TestAllowedTrafficIsNotAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		d := b.connect("one", rootKey, 0)
		d.publish("1")
		if code := d.subscribe("news/#", 1); code != 1 {
			t.Errorf("code %d", code)
		}
		d.dropConnection()
		b.expectAudit()
	})
}
