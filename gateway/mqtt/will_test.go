package mqtt

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/fabric"
)

func TestWillWaitsAfterTimeoutOfWebSocket(t *testing.T) {
	t.Parallel()
	b, ended := newBroker(t, api.Limits{}), make(chan struct{})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { defer close(ended); b.server.ServeHTTP(w, r) }))
	defer web.Close()
	socket, _, err := websocket.Dial(t.Context(), web.URL, nil)
	must(t, err)
	defer func() { _ = socket.CloseNow() }()
	h, conn := delayedWillConnect("a", 3600, 3600), websocket.NetConn(t.Context(), socket, websocket.MessageBinary)
	h.keepAlive = 1
	_, err = io.WriteString(conn, h.raw())
	must(t, err)
	_, _ = io.Copy(io.Discard, conn) // the server ends the connection with or without a close frame
	<-ended
	wills := b.server.wills
	wills.mu.Lock()
	defer wills.mu.Unlock()
	if len(wills.delayed) != 1 {
		t.Errorf("%d wills wait for their delay, want 1", len(wills.delayed))
	}
}

func TestWillWaitsWhileWritesAreRefused(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		watcher := b.newWatcher()
		for _, c := range []struct {
			outage time.Duration
			want   []string
		}{{12 * time.Second, []string{"news/a=off", "nothing"}}, {maxWillWait + 2*time.Minute, []string{"nothing"}}} {
			p := b.handshake(connectPacket{level: 4, client: "a", will: "news/a=off"}, "CONNACK 00")
			synctest.Wait()
			b.fabric.RefuseWrites("disk", "the disk is full")
			p.dropConnection()
			time.Sleep(c.outage)
			b.fabric.AllowWrites("disk")
			time.Sleep(time.Minute)
			watcher.expect(c.want...)
		}
	})
}

func TestCleanStartPublishesTheWillFirst(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		watcher := b.newWatcher()
		b.mustHandshake(delayedWillConnect("a", 100, 100)).dropConnection()
		b.newPeer(5, "a").publish(flagQoS1, "news/a=on")
		time.Sleep(101 * time.Second)
		watcher.expect("news/a=off", "news/a=on", "nothing")
	})
}

func TestRefusedWillIsAuditedWhenDue(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		p := b.handshake(connectPacket{level: 4, client: "a", key: b.keyWithRight("reader", "read"), will: "news/a=off"}, "CONNACK 00")
		b.expectAudit()
		p.dropConnection()
		b.expectAudit("publishMessages 403 reader _system news")
	})
}

// recoverWills does what a location does when it starts the fabric, and waits for the wills without a delay.
func (b *broker) recoverWills() {
	b.server.RecoverWills(b.t.Context(), b.callAs(rootKey))
	time.Sleep(time.Second)
}

func TestWillOutlastsACrash(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		connect := func(client, key string) *peer {
			return b.handshake(connectPacket{level: 4, client: client, key: key, will: "news/" + client + "=off", willFlags: flagQoS1 | flagRetain}, "CONNACK 00")
		}
		writer := b.keyWithRight("writer", "write")
		connect("left", rootKey).disconnect()
		open := []interface{ dropConnection() }{connect("gone", writer), connect("back", rootKey), connect("reader", b.keyWithRight("reader", "read")),
			connect("revoked", b.keyWithRight("revoked", "write")), b.mustHandshake(delayedWillConnect("late", 100, 100))}
		b.crash(open...)
		must(t, b.access.DropKey(t.Context(), "demo", "revoked"))
		back, watcher := b.newPeer(4, "back"), b.newWatcher()
		b.recoverWills()
		watcher.expect("news/gone=off retain", "nothing")
		time.Sleep(100 * time.Second)
		watcher.expect("news/late=off", "nothing")

		b.crash(back, watcher)
		watcher = b.newWatcher()
		b.recoverWills()
		time.Sleep(101 * time.Second)
		watcher.expect("news/gone=off retain", "nothing")
		if left, err := mqttstore.ForWills(b.server.stores, b.callAs(rootKey)).Wills(); len(left) > 0 || err != nil {
			t.Errorf("the stored wills are %q, %v", left, err)
		}
	})
}

func TestWillIsRemovedAfterADisconnectWhileWritesWereRefused(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		p := b.handshake(connectPacket{level: 4, client: "a", will: "news/a=off"}, "CONNACK 00")
		b.fabric.RefuseWrites("disk", "the disk is full")
		p.disconnect()
		time.Sleep(time.Minute)
		b.fabric.AllowWrites("disk")
		time.Sleep(time.Minute)
		b.crash()
		watcher := b.newWatcher()
		b.recoverWills()
		watcher.expect("nothing")
	})
}

func TestWillIsStoredOnceWritesAreAllowedAgain(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.fabric.RefuseWrites("disk", "the disk is full")
		connect := func(client string) *peer {
			return b.handshake(connectPacket{level: 4, client: client, will: "news/" + client + "=off"}, "CONNACK 00")
		}
		connect("left").disconnect()
		open := connect("gone")
		time.Sleep(time.Minute)
		unstored := b.server.metrics.unstoredWills.Load()
		b.fabric.AllowWrites("disk")
		time.Sleep(2 * time.Second)
		if left := b.server.metrics.unstoredWills.Load(); unstored != 1 || left != 0 {
			t.Errorf("the metric counts %d wills during the refusal, and %d after it", unstored, left)
		}
		b.crash(open)
		watcher := b.newWatcher()
		b.recoverWills()
		watcher.expect("news/gone=off", "nothing")
	})
}

func TestStoredWillKeepsItsFormat(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		c := b.callAs(rootKey)
		standing, err := access.StandingOf(b.access, c.Identity)
		must(t, err)
		sample := `{"client":"a","bearer":"demo/root","standing":{"tenant":"demo","user":"root","key":"root","epoch":"` + standing.Epoch +
			`"},"signedIn":1,"connected":1,"delay":5,"expiry":60,"stream":"news","key":"a","payload":"b2Zm","properties":null,"qos":1,"retain":true}`
		_, err = b.fabric.Commit(t.Context(), fabric.Transaction{Records: []fabric.RecordWrite{{Key: "mqtt/wsample", Data: []byte(sample)}}})
		must(t, err)
		b.recoverWills()
		watcher := b.newWatcher()
		watcher.expect("nothing")
		time.Sleep(5 * time.Second)
		if got := watcher.next(); !strings.HasPrefix(got, "news/a=off") || watcher.last.Properties.MessageExpiryInterval == 0 {
			t.Errorf("the will arrives as %s", got)
		}
	})
}
