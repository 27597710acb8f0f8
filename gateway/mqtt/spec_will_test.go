package mqtt

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/fabric/member"
)

func TestSpecWill(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(t *testing.T, b *broker, level byte) {
		watcher := b.newWatcher()
		const published, discarded = "news/a=off, nothing", "nothing"
		for _, c := range []struct {
			name      string
			onlyLevel byte
			end       func(p *peer)
			want      string
		}{
			{"a broken connection", 0, (*peer).dropConnection, published},
			{"a protocol error", 0, func(p *peer) { p.send("\xe1\x00") }, published},
			{"a takeover", 0, func(*peer) { b.newPeer(level, "a").dropConnection() }, published},
			{"a shutdown", 0, func(p *peer) { p.stop() }, published},
			{"DISCONNECT", 0, func(p *peer) { p.disconnect() }, discarded},
			{"DISCONNECT with the code 0", 5, func(p *peer) { p.disconnect("\x00") }, discarded},
			{"DISCONNECT with will, short", 5, func(p *peer) { p.disconnect("\x04") }, published},
			{"DISCONNECT with will", 5, func(p *peer) { p.disconnect("\x04\x00") }, published},
			{"DISCONNECT with an error", 5, func(p *peer) { p.disconnect("\x80") }, published},
			{"an invalid DISCONNECT", 5, func(p *peer) { p.send(rawPacket(0xe0, "\x00", rawList("\x11\x00\x00\x00\x01"))) }, published},
		} {
			if c.onlyLevel != 0 && c.onlyLevel != level {
				continue
			}
			c.end(b.handshake(connectPacket{level: level, client: "a", will: "news/a=off"}, "CONNACK 00"))
			if got := watcher.transcript(); got != c.want {
				t.Errorf("after %s: %s, want %s", c.name, got, c.want)
			}
		}
	})
}

func TestSpecWillQoSAndRetain(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		p := b.newPeer(5, "reader")
		p.subscribe("news/#", 2)
		triggerWill := func(will string, flags byte) {
			b.handshake(connectPacket{level: level, client: "a", will: will, willFlags: flags}, "CONNACK 00").dropConnection()
		}
		triggerWill("news/a=0", 0)
		triggerWill("news/b=1", flagQoS1|flagRetain)
		triggerWill("news/c=2", flagQoS2|flagRetain)
		triggerWill("news/c=", flagRetain)
		p.expect("news/a=0", "news/b=1 q1", "news/c=2 q2", "news/c=")
		b.newWatcher().expect("news/b=1 retain", "nothing")
	})
}

// delayedWillConnect returns a CONNECT with the given Will Delay Interval and Session Expiry Interval, in seconds.
func delayedWillConnect(client string, delay, session uint32) connectPacket {
	return connectPacket{level: 5, client: client, resume: true, properties: rawProperty32(packets.PropSessionExpiryInterval, session),
		will: "news/" + client + "=off", willProperties: rawProperty32(packets.PropWillDelayInterval, delay)}
}

// mustHandshake sends CONNECT, and expects success whether or not a session is present.
func (b *broker) mustHandshake(h connectPacket) *peer {
	b.t.Helper()
	p := b.openPeer(h.level)
	if p.send(h.raw()); p.next() == "closed" || p.last.ReasonCode != 0 {
		b.t.Fatalf("CONNECT is answered with %+v", p.last)
	}
	return p
}

func TestSpecWillDelay(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		watcher := b.newWatcher()
		const never = -1
		for _, c := range []struct {
			name           string
			delay, session uint32
			end            func(p *peer)
			seconds        time.Duration
		}{
			{"the delay passes", 3, 100, (*peer).dropConnection, 3},
			{"DISCONNECT asks for the will", 3, 100, func(p *peer) { p.disconnect("\x04") }, 3},
			{"the session ends first", 100, 3, (*peer).dropConnection, 3},
			{"the session ends with the connection", 100, 0, (*peer).dropConnection, 0},
			{"DISCONNECT shortens the session", 100, 100, func(p *peer) { p.disconnect("\x04", rawList("\x11\x00\x00\x00\x01")) }, 1},
			{"the client returns", 3, 100, func(p *peer) {
				p.dropConnection()
				time.Sleep(time.Second)
				b.mustHandshake(persistentConnect(5, "a")).disconnect()
			}, never},
			{"the client returns with a clean start", 3, 100, func(p *peer) { p.dropConnection(); b.newPeer(5, "a").disconnect() }, 0},
			{"the client takes over with a clean start", 3, 100, func(*peer) { b.newPeer(5, "a").disconnect() }, 0},
			{"the client takes over", 3, 100, func(*peer) { b.mustHandshake(persistentConnect(5, "a")).disconnect() }, never},
			{"a return is refused", 3, 100, func(p *peer) {
				p.dropConnection()
				b.handshake(connectPacket{level: 5, client: "a", will: "#=x"}, "CONNACK 90")
			}, 3},
			{"another user has the same id", 3, 100, func(p *peer) {
				p.dropConnection()
				b.handshake(connectPacket{level: 5, client: "a", key: b.keyWithRight("other", "write")}, "CONNACK 00")
			}, 3},
			{"the location stops", 100, 100, func(p *peer) { p.stop() }, 0},
			{"the location stops during the delay", 100, 100, func(p *peer) { p.dropConnection(); b.server.wills.close() }, 0},
		} {
			p := b.mustHandshake(delayedWillConnect("a", c.delay, c.session))
			start, got := time.Now(), time.Duration(never)
			c.end(p)
			select {
			case <-watcher.incoming:
				got = time.Since(start) / time.Second
			case <-time.After(5 * time.Second):
			}
			if got != c.seconds {
				t.Errorf("%s: the will comes after %d s, want %d", c.name, got, c.seconds)
			}
		}
	})
}

func TestSpecWillExpiryCountsFromPublication(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		watcher, h := b.newWatcher(), delayedWillConnect("a", 3, 100)
		h.willProperties += rawExpiry(2)
		p := b.mustHandshake(h)
		time.Sleep(3 * time.Second)
		p.dropConnection()
		watcher.expect("nothing", "news/a=off expiry:2")
	})
}

func TestDelayedWillsAreBounded(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		all, watcher := b.server.wills, b.newWatcher()
		all.maxBytes = willOverhead * 3 / 2
		for range 2 {
			b.mustHandshake(delayedWillConnect("waits", 3, 100)).dropConnection()
			b.mustHandshake(delayedWillConnect("early", 3, 100)).dropConnection()
			watcher.expect("news/early=off", "nothing", "news/waits=off")
			if synctest.Wait(); len(all.delayed)+len(all.bytes) > 0 {
				t.Fatalf("left in memory: %v, %v", all.delayed, all.bytes)
			}
		}
	})
}

func TestWillNeedsTheRightToPublish(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		watcher, reader := b.newWatcher(), b.keyWithRight("reader", "read")
		for _, key := range []string{b.ticket(`{}`, "reader"), b.keyWithRole("patterns", `{"topics":{"news/b":["publish"]}}`)} {
			b.handshake(connectPacket{level: 4, client: "a", key: key, will: "news/a=off"}, "CONNACK 05")
			b.handshake(connectPacket{level: 5, client: "a", key: key, will: "news/a=off"}, "CONNACK 87")
		}
		for _, level := range []byte{4, 5} {
			b.handshake(connectPacket{level: level, client: "a", key: reader, will: "news/a=off"}, "CONNACK 00").dropConnection()
		}
		h := delayedWillConnect("a", 1, 100)
		h.key = b.keyWithRight("writer", "write")
		b.mustHandshake(h).dropConnection()
		must(t, b.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: "writer", IsAPIKey: true}, "_system", []string{"reader"}))
		watcher.expect("nothing")
	})
}

// A will is dropped if its client has since connected at another location. Two servers on one fabric stand for two fully replicated locations.
func TestWillIsDroppedAfterAMove(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		must(t, b.fabric.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}))
		watcher, here, other := b.newWatcher(), b.server, b.keyWithRight("other", "write")
		b.restart()
		there := b.server
		t.Cleanup(func() { b.server = there; here.Close() })
		connectAt := func(s *Server, h connectPacket) *peer {
			b.server = s
			defer time.Sleep(100 * time.Millisecond) // lets the server record the connection
			return b.mustHandshake(h)
		}
		withWill := func(will string) connectPacket { return connectPacket{level: 4, client: "a", will: "news/a=" + will} }

		first, second := connectAt(here, withWill("first")), connectAt(there, withWill("second"))
		first.dropConnection()
		second.dropConnection()
		watcher.expect("news/a=second", "nothing")

		third := connectAt(here, withWill("third")) // neither an older connection nor one of another user or client id cancels this will
		connectAt(there, connectPacket{level: 4, client: "a", key: other})
		connectAt(there, connectPacket{level: 4, client: "b"})
		third.dropConnection()
		watcher.expect("news/a=third")

		connectAt(here, delayedWillConnect("a", 1, 100)).dropConnection()
		connectAt(there, connectPacket{level: 4, client: "a"}).disconnect()
		watcher.expect("nothing")
	})
}

// TestBridge plays a Mosquitto bridge with its default settings and the lines "topic news/in/# in", "topic news/out/# out", "topic news/both/# both".
func TestBridge(t *testing.T) {
	t.Parallel()
	for _, level := range []byte{3 | bridgeLevel, 4 | bridgeLevel} {
		withBroker(t, func(_ *testing.T, b *broker) {
			const state = "$SYS/broker/connection/site.up/state"
			watcher, operator := b.newWatcher(), b.newPeer(5, "operator")
			operator.subscribe("$SYS/broker/connection/+/state", 0)
			h := connectPacket{level: level, client: "site.up", resume: true, keepAlive: 60, will: state + "=0", willFlags: flagQoS1 | flagRetain}
			site := b.handshake(h, "CONNACK 00")
			site.publish(flagQoS1|flagRetain, state+"=1")
			operator.expect(state + "=1")
			site.send(rawPacket(0xa2, rawUint16(2), rawText("news/out/#")))
			site.expect("UNSUBACK 2")
			site.subscribe("news/both/#", 0)
			site.publish(flagRetain, "news/both/a=up")
			watcher.expect("news/both/a=up retain")
			operator.publish(flagQoS1|flagRetain, "news/both/b=down")
			site.expect("news/both/b=down retain", "nothing")

			operator.send(operator.rawPublish(flagQoS1, 1, state+"=forged"))
			operator.expect("PUBACK 1 90")
			site.dropConnection()
			operator.expect(state + "=0")

			h.key = b.keyWithRight("site", "write") // it has no right to the stream mqtt
			site = b.handshake(h, "CONNACK 00")
			site.publish(flagQoS1|flagRetain, state+"=1")
			site.publish(flagQoS1, "news/out/a=up")
			watcher.expect("news/both/b=down retain", "news/out/a=up")
			site.dropConnection()
			operator.expect("nothing")
		})
	}
}
