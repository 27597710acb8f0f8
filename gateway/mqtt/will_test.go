package mqtt

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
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
