package mqtt

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
)

// The implicit creation of the default stream is authorized and audited as the operation createStream.
func TestDefaultStreamIsCreatedAsAnOperation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		denied := b.connect("one", b.keyWithRole("denied", `{"fabric":["admin"],"collections":{"*":["admin"]},"operations":{"deny":["createStream"]}}`), 0)
		denied.publishTo("a")
		denied.expectCode(packets.ErrNotAuthorized)
		root := b.connect("two", rootKey, 0)
		root.publishTo("a")
		root.expect(packets.Puback)
		b.expectAudit("createStream 403 denied _system mqtt", "createStream 200 root _system mqtt")
	})
}

func TestDeniedSubscriptionIsNotResumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, api.Limits{})
		key := b.keyWithRight("reader", "read")
		d := b.connect("one", key, 3600)
		if code := d.subscribe("news/#", 1); code != 1 {
			t.Fatalf("code %d", code)
		}
		d.dropConnection()
		b.keyWithRole("denied", `{"collections":{"news":["read"]},"operations":{"deny":["consumeBySocket"]}}`)
		must(t, b.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: "reader", IsAPIKey: true}, "_system", []string{"denied"}))
		b.publish("1")
		if p := b.connect("one", key, 3600).next(); p != nil {
			t.Errorf("the device gets %+v", p)
		}
		b.expectAudit("consumeBySocket 403 reader _system news")
	})
}

func TestRefusalThatClosesAConnectionIsLogged(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		var log strings.Builder
		b.server.log = slog.New(slog.NewTextHandler(&log, nil))
		key := b.keyWithRight("reader", "read")
		for range 2 {
			p := b.handshake(connectPacket{level: 4, client: "site", key: key}, "CONNACK 00")
			p.send(p.rawPublish(flagQoS1, 1, "news/a=1"))
			p.expect("closed")
		}
		synctest.Wait()
		if got := log.String(); strings.Count(got, "client=site topic=news/a") != 1 {
			t.Errorf("want one line with the client and the topic, got %q", got)
		}
	})
}

func TestMonitoringKeyCannotConnect(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		monitor := access.Assignment{Roles: map[string][]string{"_system": {access.RoleMonitor}}}
		key, err := monitor.CreateKey(t.Context(), b.access, "demo", access.RootUser, "watch")
		must(t, err)
		b.handshake(connectPacket{level: 4, client: "site", key: key}, "CONNACK 05")
	})
}
