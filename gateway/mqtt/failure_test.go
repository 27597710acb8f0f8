package mqtt

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
)

// sessionOf returns the session of a connected client, once the server is idle.
func (b *broker) sessionOf(client string) *session {
	b.t.Helper()
	synctest.Wait()
	b.server.mu.Lock()
	defer b.server.mu.Unlock()
	for _, n := range b.server.sessions {
		if n.clientID == client {
			return n
		}
	}
	b.t.Fatalf("%s is not connected", client)
	return nil
}

// A failed commit closes the connection, because a client would drop a message whose acknowledgement has an error code.
func TestFailedCommitsAreNotAcknowledged(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		for _, failure := range []error{api.Fail(api.DeadlineExceeded, "the commit"), api.Fail(api.Internal, "the commit"), context.DeadlineExceeded} {
			for _, in := range []inboundPacket{{qos: 1, id: 1}, {qos: 2, id: 1}, {isPubrel: true, id: 1}} {
				p := b.newPeer(5, "a")
				b.sessionOf("a").publisher.sendAcks([]inboundPacket{in}, failure)
				p.expectDisconnect("89")
			}
		}
	})
}

// A group is an MQTT shared subscription; a global one spans all locations. It stays global when it extends to a new stream
// only at the second attempt.
func TestGlobalGroupsStayGlobalAfterAFailure(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		streams := api.StreamsOf(b.service)
		b.createStream(DefaultStream)
		_, err := streams.Create(t.Context(), b.callAs(rootKey), api.StreamInfo{Name: "nearby", Local: true})
		must(t, err)
		_, err = streams.Subscribe(t.Context(), b.callAs(rootKey), DefaultStream, "g", "", api.SubscriptionSpec{Type: "shared", Scope: api.ScopeGlobal})
		must(t, err)
		writer, p := b.newPeer(5, "writer"), b.newPeer(5, "a")
		p.subscribe("$share/g/#", 1)
		writer.publish(flagQoS1, "nearby/a=1")
		p.expectAndAck("nearby/a=1")

		lock := b.sessionOf("a").sender.lock
		lock <- struct{}{} // the member notices the new stream only while writes are refused
		b.createStream("alarms")
		writer.publish(flagQoS1, "alarms/a=2")
		b.fabric.RefuseWrites("disk", "the disk is full")
		<-lock
		p.expect("nothing")
		b.fabric.AllowWrites("disk")
		<-time.After(retryInterval)
		p.expectAndAck("alarms/a=2")
		if info, err := streams.Subscription(t.Context(), b.callAs(rootKey), "alarms", "g:#"); err != nil || info.Scope != api.ScopeGlobal {
			t.Errorf("the group is %+v (%v)", info, err)
		}
	})
}

// A new subscription is private in this edition, which would lock the other members out of each further stream.
func TestOpenGroupsStayOpenInFurtherStreams(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		streams := api.StreamsOf(b.service)
		must(t, reserved.Ensure(t.Context(), b.fabric, reserved.Edition2))
		b.createStream(DefaultStream)
		b.createStream("alarms")
		for name, spec := range map[string]api.SubscriptionSpec{"open": {}, "global": {Scope: api.ScopeGlobal}, "closed": {Private: true}} {
			spec.Type = "shared"
			_, err := streams.Subscribe(t.Context(), b.callAs(rootKey), DefaultStream, name, "", spec)
			must(t, err)
			b.newPeer(5, name).subscribe("$share/"+name+"/#", 1)
			if info, err := streams.Subscription(t.Context(), b.callAs(rootKey), "alarms", name+":#"); err != nil || info.Private != spec.Private {
				t.Errorf("the group %s is %+v (%v)", name, info, err)
			}
		}
	})
}

// A group stores its position in the background, so its stream can be dropped and created again before the commit.
func TestLatePositionDoesNotReachARecreatedStream(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		log, err := stream.OpenLog(b.fabric, "news")
		must(t, err)
		late, err := log.Cursor("g").Transaction()
		must(t, err)
		must(t, api.StreamsOf(b.service).Drop(t.Context(), b.callAs(rootKey), "news"))
		b.createStream("news")
		if _, err := b.fabric.Commit(t.Context(), late); fabric.CodeOf(err) != fabric.CollectionNotFound {
			t.Errorf("committing a position of the dropped stream returns %v", err)
		}
	})
}

// The client stops reading, and then sends a packet whose answer cannot be written.
func TestKeepAliveHoldsBehindABlockedWrite(t *testing.T) {
	t.Parallel()
	subscribe := rawPacket(0x82, rawUint16(1), rawFilter("news/a", 0))
	for _, c := range []struct {
		last     string
		delivery bool
	}{{"\xc0\x00", false}, {subscribe, false}, {subscribe, true}} {
		withBroker(t, func(t *testing.T, b *broker) {
			watcher := b.newPeer(5, "watcher")
			watcher.subscribe("news/will", 0)
			near, far := net.Pipe()
			defer func() { _ = near.Close() }()
			b.serving.Go(func() { b.server.Serve(context.Background(), remoteConn{far}) })
			for _, request := range []string{connectPacket{level: 4, client: "a", keepAlive: 2, will: "news/will=gone"}.raw(), subscribe} {
				_, err := io.WriteString(near, request)
				must(t, err)
				_, err = near.Read(make([]byte, 16))
				must(t, err)
			}
			if c.delivery {
				b.publish("unread")
			}
			synctest.Wait()
			_, err := io.WriteString(near, c.last)
			must(t, err)
			watcher.expect("nothing")
			<-time.After(3 * time.Second)
			watcher.expect("news/will=gone")
		})
	}
}

// The shared subscription cannot join a new stream, so the session resumes its first filter and not its last.
func TestFailedResumeLosesNoMessage(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		writer, p := b.newPeer(5, "writer"), b.handshake(persistentConnect(5, "a"), "CONNACK 00")
		for _, filter := range []string{"news/a", "$share/g/+/c", "news/b"} {
			p.subscribe(filter, 1)
		}
		p.disconnect()
		b.createStream("alarms")

		near, far := net.Pipe()
		defer func() { _ = near.Close() }()
		b.serving.Go(func() { b.server.Serve(context.Background(), remoteConn{far}) })
		_, err := io.WriteString(near, persistentConnect(5, "a").raw())
		must(t, err)
		n := b.sessionOf("a") // the session blocks until CONNACK is read
		n.goroutines.Add(1)   // delays the closing of the session
		b.fabric.RefuseWrites("disk", "the disk is full")
		_, err = io.Copy(io.Discard, near)
		must(t, err)
		b.fabric.AllowWrites("disk")
		writer.publish(flagQoS1, "news/b=1")
		synctest.Wait()
		n.goroutines.Done()
		<-n.done

		b.handshake(persistentConnect(5, "a"), "CONNACK 00 present").expectAndAck("news/b=1")
	})
}
