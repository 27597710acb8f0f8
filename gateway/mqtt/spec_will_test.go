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
		watcher := b.watch()
		const published, discarded = "news/a=off, nothing", "nothing"
		for _, c := range []struct {
			name string
			only byte
			end  func(p *peer)
			want string
		}{
			{"a broken connection", 0, (*peer).cut, published},
			{"a protocol error", 0, func(p *peer) { p.send("\xe1\x00") }, published},
			{"a takeover", 0, func(*peer) { b.newPeer(level, "a").cut() }, published},
			{"a shutdown", 0, func(p *peer) { p.stop() }, published},
			{"DISCONNECT", 0, func(p *peer) { p.leave() }, discarded},
			{"DISCONNECT with the code 0", 5, func(p *peer) { p.leave("\x00") }, discarded},
			{"DISCONNECT with will, short", 5, func(p *peer) { p.leave("\x04") }, published},
			{"DISCONNECT with will", 5, func(p *peer) { p.leave("\x04\x00") }, published},
			{"DISCONNECT with an error", 5, func(p *peer) { p.leave("\x80") }, published},
			{"an invalid DISCONNECT", 5, func(p *peer) { p.send(rawPacket(0xe0, "\x00", rawList("\x11\x00\x00\x00\x01"))) }, published},
		} {
			if c.only != 0 && c.only != level {
				continue
			}
			c.end(b.greet(hello{level: level, client: "a", will: "news/a=off"}, "CONNACK 00"))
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
		leave := func(will string, flags byte) {
			b.greet(hello{level: level, client: "a", will: will, willFlags: flags}, "CONNACK 00").cut()
		}
		leave("news/a=0", 0)
		leave("news/b=1", flagQoS1|flagRetain)
		leave("news/c=2", flagQoS2|flagRetain)
		leave("news/c=", flagRetain)
		p.expect("news/a=0", "news/b=1 q1", "news/c=2 q2", "news/c=")
		b.watch().expect("news/b=1 retain", "nothing")
	})
}

// delayedHello has a will that waits, in a session that lasts for some seconds after the connection.
func delayedHello(client string, delay, session uint32) hello {
	return hello{level: 5, client: client, resume: true, properties: rawProperty32(packets.PropSessionExpiryInterval, session),
		will: "news/" + client + "=off", willProperties: rawProperty32(packets.PropWillDelayInterval, delay)}
}

// greetAny accepts a CONNACK with or without a session.
func (b *broker) greetAny(h hello) *peer {
	b.t.Helper()
	p := b.openPeer(h.level)
	if p.send(h.raw()); p.next() == "closed" || p.last.ReasonCode != 0 {
		b.t.Fatalf("CONNECT is answered with %+v", p.last)
	}
	return p
}

func TestSpecWillDelay(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *broker) {
		watcher := b.watch()
		const never = -1
		for _, c := range []struct {
			name           string
			delay, session uint32
			end            func(p *peer)
			seconds        time.Duration
		}{
			{"the delay passes", 3, 100, (*peer).cut, 3},
			{"DISCONNECT asks for the will", 3, 100, func(p *peer) { p.leave("\x04") }, 3},
			{"the session ends first", 100, 3, (*peer).cut, 3},
			{"the session ends with the connection", 100, 0, (*peer).cut, 0},
			{"DISCONNECT shortens the session", 100, 100, func(p *peer) { p.leave("\x04", rawList("\x11\x00\x00\x00\x01")) }, 1},
			{"the client returns", 3, 100, func(p *peer) { p.cut(); time.Sleep(time.Second); b.greetAny(lastingHello(5, "a")).leave() }, never},
			{"the client returns with a clean start", 3, 100, func(p *peer) { p.cut(); b.newPeer(5, "a").leave() }, 0},
			{"the client takes over with a clean start", 3, 100, func(*peer) { b.newPeer(5, "a").leave() }, 0},
			{"the client takes over", 3, 100, func(*peer) { b.greetAny(lastingHello(5, "a")).leave() }, never},
			{"a return is refused", 3, 100, func(p *peer) { p.cut(); b.greet(hello{level: 5, client: "a", will: "#=x"}, "CONNACK 90") }, 3},
			{"another user has the same id", 3, 100, func(p *peer) {
				p.cut()
				b.greet(hello{level: 5, client: "a", key: b.key("other", "write")}, "CONNACK 00")
			}, 3},
			{"the location stops", 100, 100, func(p *peer) { p.stop() }, 0},
			{"the location stops during the delay", 100, 100, func(p *peer) { p.cut(); b.server.wills.close() }, 0},
		} {
			p := b.greetAny(delayedHello("a", c.delay, c.session))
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
	inBubble(t, func(_ *testing.T, b *broker) {
		watcher, h := b.watch(), delayedHello("a", 3, 100)
		h.willProperties += rawExpiry(2)
		p := b.greetAny(h)
		time.Sleep(3 * time.Second)
		p.cut()
		watcher.expect("nothing", "news/a=off expiry:2")
	})
}

func TestDelayedWillsAreBounded(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *broker) {
		all, watcher := b.server.wills, b.watch()
		all.maxBytes = willOverhead * 3 / 2
		for range 2 {
			b.greetAny(delayedHello("waits", 3, 100)).cut()
			b.greetAny(delayedHello("early", 3, 100)).cut()
			watcher.expect("news/early=off", "nothing", "news/waits=off")
			if synctest.Wait(); len(all.delayed)+len(all.bytes) > 0 {
				t.Fatalf("left in memory: %v, %v", all.delayed, all.bytes)
			}
		}
	})
}

func TestWillNeedsTheRightToPublish(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *broker) {
		watcher, reader := b.watch(), b.key("reader", "read")
		for _, key := range []string{b.ticket(`{}`, "reader"), b.keyWithRole("patterns", `{"topics":{"news/b":["publish"]}}`)} {
			b.greet(hello{level: 4, client: "a", key: key, will: "news/a=off"}, "CONNACK 05")
			b.greet(hello{level: 5, client: "a", key: key, will: "news/a=off"}, "CONNACK 87")
		}
		for _, level := range []byte{4, 5} {
			b.greet(hello{level: level, client: "a", key: reader, will: "news/a=off"}, "CONNACK 00").cut()
		}
		h := delayedHello("a", 1, 100)
		h.key = b.key("writer", "write")
		b.greetAny(h).cut()
		must(t, b.access.SetRoles(t.Context(), access.Holder{Tenant: "demo", Name: "writer", Key: true}, "_system", []string{"reader"}))
		watcher.expect("nothing")
	})
}

// Two servers on one fabric stand for two locations that have replicated everything.
func TestWillIsDroppedAfterAMove(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *broker) {
		must(t, b.fabric.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}))
		watcher, here, other := b.watch(), b.server, b.key("other", "write")
		b.restart()
		there := b.server
		t.Cleanup(func() { b.server = there; here.Close() })
		at := func(s *Server, h hello) *peer {
			b.server = s
			defer time.Sleep(100 * time.Millisecond) // the record is written
			return b.greetAny(h)
		}
		with := func(will string) hello { return hello{level: 4, client: "a", will: "news/a=" + will} }

		first, second := at(here, with("first")), at(there, with("second"))
		first.cut()
		second.cut()
		watcher.expect("news/a=second", "nothing")

		third := at(here, with("third")) // the record of an older connection drops nothing, nor does that of another user or id
		at(there, hello{level: 4, client: "a", key: other})
		at(there, hello{level: 4, client: "b"})
		third.cut()
		watcher.expect("news/a=third")

		at(here, delayedHello("a", 1, 100)).cut()
		at(there, hello{level: 4, client: "a"}).leave()
		watcher.expect("nothing")
	})
}

// TestBridge plays a Mosquitto bridge with its default settings and the lines "topic news/in/# in", "topic news/out/# out", "topic news/both/# both".
func TestBridge(t *testing.T) {
	t.Parallel()
	for _, level := range []byte{3 | bridgeLevel, 4 | bridgeLevel} {
		inBubble(t, func(_ *testing.T, b *broker) {
			const state = "$SYS/broker/connection/site.up/state"
			watcher, operator := b.watch(), b.newPeer(5, "operator")
			operator.subscribe("$SYS/broker/connection/+/state", 0)
			h := hello{level: level, client: "site.up", resume: true, keepAlive: 60, will: state + "=0", willFlags: flagQoS1 | flagRetain}
			site := b.greet(h, "CONNACK 00")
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
			site.cut()
			operator.expect(state + "=0")

			h.key = b.key("site", "write") // it has no right to the stream mqtt
			site = b.greet(h, "CONNACK 00")
			site.publish(flagQoS1|flagRetain, state+"=1")
			site.publish(flagQoS1, "news/out/a=up")
			watcher.expect("news/both/b=down retain", "news/out/a=up")
			site.cut()
			operator.expect("nothing")
		})
	}
}
