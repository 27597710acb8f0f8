package node_test

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const (
	mqttPublish, mqttPubrec, mqttPubrel, mqttPubcomp = 0x34, 0x50, 0x62, 0x70 // the first is with QoS 2
	mqttDuplicate, mqttDisconnect                    = 0x08, 0xe0

	cleanSession, newSession, resumedSession = "\xc2\x00\x00\x00", "\xc2\x00\x00\x05\x11\x00\x00\x10\x00", "\xc0\x00\x00\x05\x11\x00\x00\x10\x00"
)

// connectSubscriber connects an MQTT 5 client. session is the flags, the keep-alive and the properties of CONNECT.
func (f regionFabric) connectSubscriber(url, id, session string) regionDevice {
	f.t.Helper()
	conn, err := testnet.Dial(testplanet.Ctx(f.t), "tcp", strings.TrimPrefix(url, "http://"))
	f.must(err)
	f.t.Cleanup(func() { _ = conn.Close() })
	d := regionDevice{f, conn, bufio.NewReader(conn)}
	d.exchange(0x10, "\x00\x04MQTT\x05"+session+mqttString(id)+mqttString(f.name+":apikey")+mqttString(key), 1, true)
	return d
}

func (d regionDevice) subscribeExactlyOnce(filter string) {
	d.t.Helper()
	d.exchange(0x82, "\x00\x02\x00"+mqttString(filter)+"\x02", 3, true)
}

func (d regionDevice) write(kind byte, body string) {
	d.t.Helper()
	_, err := d.conn.Write(append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...))
	d.must(err)
}

// expectMessage requires that the next packet is a message with QoS 2, and returns its packet id.
func (d regionDevice) expectMessage(n int) (id string) {
	d.t.Helper()
	kind, body := d.readPacket()
	if kind&^mqttDuplicate != mqttPublish || !strings.HasSuffix(body, fmt.Sprint(n)) {
		d.t.Fatalf("got the packet %#x %q, want message %d", kind, body, n)
	}
	return body[2+body[1]:][:2]
}

func (d regionDevice) expectRelease(id string) {
	d.t.Helper()
	if kind, body := d.readPacket(); kind != mqttPubrel || body[:2] != id {
		d.t.Fatalf("got the packet %#x %q, want PUBREL for %q", kind, body, id)
	}
}

func (d regionDevice) complete(id string) {
	d.t.Helper()
	d.write(mqttPubrec, id)
	d.expectRelease(id)
	d.write(mqttPubcomp, id)
}

// publishExactlyOnce publishes numbers with QoS 2.
func (f regionFabric) publishExactlyOnce(url, topic string, numbers ...int) {
	f.t.Helper()
	d := f.connectSubscriber(url, "producer", cleanSession)
	for _, n := range numbers {
		d.exchange(mqttPublish, mqttString(topic)+"\x00\x01\x00"+fmt.Sprint(n), 2, true)
		d.exchange(mqttPubrel, "\x00\x01", 2, true)
	}
	d.write(mqttDisconnect, "")
}

// checkSubscribersStay moves a scope twice under deliveries in each phase of QoS 2. A disconnect or a repeat is an unexpected packet.
func (f regionFabric) checkSubscribersStay(url, topic string, move func(round int)) {
	f.t.Helper()
	stream, _, _ := strings.Cut(topic, "/")
	var devices []regionDevice
	for round := range 2 {
		for i, session := range []string{cleanSession, newSession} {
			for j, filter := range []string{stream + "/#", topic} {
				d := f.connectSubscriber(url, fmt.Sprint("d", round, i, j), session)
				d.subscribeExactlyOnce(filter)
				devices = append(devices, d)
			}
		}
		first := 10 * (round + 1)
		f.publishExactlyOnce(url, topic, first, first+1, first+2)
		released, sent := make([]string, len(devices)), make([]string, len(devices))
		for i, d := range devices {
			done := d.expectMessage(first)
			released[i], sent[i] = d.expectMessage(first+1), d.expectMessage(first+2)
			d.complete(done)
			d.write(mqttPubrec, released[i])
			d.expectRelease(released[i])
		}
		move(round)
		f.publishExactlyOnce(url, topic, first+3)
		for i, d := range devices {
			id := d.expectMessage(first + 3)
			if id == released[i] || id == sent[i] {
				f.t.Fatalf("the packet id %q is in use twice", id)
			}
			d.write(mqttPubcomp, released[i])
			d.complete(sent[i])
			d.complete(id)
		}
	}
}

func movedClicks(t *testing.T) (_ *spreadSession, url string, move func(round int)) {
	p := startRegionPlanet(t)
	s := &spreadSession{regionFabric: createRegionFabric(p, "moved", euAndUS("forward")...)}
	s.expect(`fra POST /streams/clicks {"placement":{"by":"_key"}}`, 202, "")
	s.awaitReplication()
	return s, p.Node("fra").URL(), func(round int) {
		s.expect(fmt.Sprintf(`fra PATCH /regions/us {"locations":[%q],"force":true}`, []string{"lon", "nyc"}[round]), 200, "")
		p.Await("the old member has left", func() bool {
			_, err := p.Node([]string{"nyc", "lon"}[round]).Fabric("demo", "moved.us")
			return err != nil
		})
		s.awaitReplication()
	}
}

func TestSubscribersStayWhileARegionChangesItsMembers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s, url, move := movedClicks(t)
		s.checkSubscribersStay(url, "clicks/us:a", move)
	})
}

func TestSubscribersStayWhileShardsChangeMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, _ := withOtherLocation(t, "fra/a1", "fra/a2")
		owner := p.Owner("fra")
		p.Call(owner, "shop", `POST /streams/clicks {"placement":{"shardBy":"_key","shards":2}}`)
		regionFabric{t, p, "shop"}.checkSubscribersStay(p.URL(owner), "clicks/a", func(round int) {
			for _, shard := range []string{"shop.s1of2", "shop.s2of2"} {
				moveFabric(p, shard, []string{p.Peers(owner)[0], owner}[round])
			}
		})
	})
}

func TestSessionResumesAtANewMember(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s, url, move := movedClicks(t)
		d := s.connectSubscriber(url, "d", newSession)
		d.subscribeExactlyOnce("clicks/#")
		s.publishExactlyOnce(url, "clicks/us:a", 1, 2, 3)
		done, released, sent := d.expectMessage(1), d.expectMessage(2), d.expectMessage(3)
		d.complete(done)
		d.write(mqttPubrec, released)
		d.expectRelease(released)
		d.write(mqttDisconnect, "")
		s.planet.Pass(time.Second)
		s.publishExactlyOnce(url, "clicks/us:a", 4)
		move(0)

		d = s.connectSubscriber(url, "d", resumedSession)
		d.expectRelease(released)
		again, next := d.expectMessage(3), d.expectMessage(4)
		if again != sent {
			t.Errorf("the message comes again with the packet id %q, want %q", again, sent)
		}
		d.write(mqttPubcomp, released)
		d.complete(again)
		d.complete(next)

		// After a crash only the member knows what the client has received.
		data, whileConnected := s.planet.Machine("fra").Config.Data, t.TempDir()
		synctest.Wait()
		s.must(os.CopyFS(whileConnected, os.DirFS(data))) // Crash cuts the connection first, which stores its end
		s.planet.Crash("fra")
		s.must(errors.Join(os.RemoveAll(data), os.Rename(whileConnected, data)))
		s.planet.Start("fra")
		move(1)
		if kind, body := s.connectSubscriber(url, "d", resumedSession).readPacket(); kind != mqttDisconnect {
			t.Errorf("a session whose progress is lost gets the packet %#x %q", kind, body)
		}
	})
}

// A local group goes with its member, and the next member cannot know what the group has delivered.
func TestSharedSubscriptionRepeatsNothingAtANewMember(t *testing.T) {
	const filter, topic = "$share/g/clicks/#", "clicks/us:a"
	for _, c := range []struct {
		name, session string
		global        bool
	}{{"clean", cleanSession, false}, {"persistent", newSession, false}, {"global", newSession, true}} {
		t.Run(c.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s, url, move := movedClicks(t)
				if c.global {
					s.expect(`fra PUT /streams/clicks/subscriptions/g {"type":"shared","scope":"global"}`, 200, "")
					s.awaitReplication()
				}
				d := s.connectSubscriber(url, "d", c.session)
				d.subscribeExactlyOnce(filter)
				s.publishExactlyOnce(url, topic, 1)
				d.complete(d.expectMessage(1))
				s.planet.Pass(time.Second)
				if move(0); !c.global {
					if kind, body := d.readPacket(); kind != mqttDisconnect {
						t.Fatalf("a member of a group that is lost gets the packet %#x %q", kind, body)
					}
					d = s.connectSubscriber(url, "d", c.session)
					d.subscribeExactlyOnce(filter)
				}
				s.publishExactlyOnce(url, topic, 2)
				d.complete(d.expectMessage(2))
			})
		})
	}
}

// holdSharedMessage returns a member of a group with a window of one. Message 2 has left its part, and waits for release to open the window.
func (f regionFabric) holdSharedMessage(url, filter, topic string) (_ regionDevice, release func()) {
	f.t.Helper()
	d := f.connectSubscriber(url, "first", "\xc2\x00\x00\x03\x21\x00\x01")
	d.subscribeExactlyOnce("other")
	d.subscribeExactlyOnce(filter)
	f.publishExactlyOnce(url, "other", 1)
	id := d.expectMessage(1)
	f.publishExactlyOnce(url, topic, 2)
	f.planet.Pass(300 * time.Millisecond)
	return d, func() { d.complete(id) }
}

// expectInGroup joins a group, publishes message 3, and requires that the new member gets these messages first.
func (f regionFabric) expectInGroup(url, filter, topic string, numbers ...int) {
	f.t.Helper()
	d := f.connectSubscriber(url, "second", cleanSession)
	d.subscribeExactlyOnce(filter)
	f.publishExactlyOnce(url, topic, 3)
	for _, n := range numbers {
		d.expectMessage(n)
	}
}

func TestSharedMessageWithQoS0IsNotRepeatedByItsRegion(t *testing.T) {
	const filter, topic = "$share/g/clicks/#", "clicks/us:a"
	testnet.Run(t, func(t *testing.T) {
		s, url, _ := movedClicks(t)
		d := s.connectSubscriber(url, "first", cleanSession)
		d.subscribe(filter, true)
		s.publishExactlyOnce(url, topic, 1)
		if kind, body := d.readPacket(); kind != 0x30 || !strings.HasSuffix(body, "1") {
			t.Fatalf("got the packet %#x %q, want message 1 with QoS 0", kind, body)
		}
		s.crashWithoutStoring("nyc")
		_ = d.conn.Close() // the location may have closed it
		s.planet.Pass(time.Second)
		s.expectInGroup(url, filter, topic, 3)
	})
}

// crashWithoutStoring restarts a machine with its present data. Crash alone cuts the link first, which stores the positions of groups.
func (s *spreadSession) crashWithoutStoring(name string) {
	s.t.Helper()
	data, before := s.planet.Machine(name).Config.Data, s.t.TempDir()
	s.must(os.CopyFS(before, os.DirFS(data)))
	s.planet.Crash(name)
	s.must(errors.Join(os.RemoveAll(data), os.Rename(before, data)))
	s.planet.Start(name)
	s.awaitReplication()
}

func TestSharedMessageInTransitGoesToOneMember(t *testing.T) {
	const filter, topic = "$share/g/clicks/#", "clicks/us:a"
	run := func(name string, test func(s *spreadSession, url string, d regionDevice, release func())) {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s, url, _ := movedClicks(t)
				d, release := s.holdSharedMessage(url, filter, topic)
				test(s, url, d, release)
			})
		})
	}
	run("the link fails", func(s *spreadSession, url string, d regionDevice, release func()) {
		heal := s.planet.Cut("fra", "nyc")
		release() // the connection cannot claim the message
		s.planet.Pass(time.Minute)
		heal()
		s.awaitReplication()
		s.planet.Pass(10 * time.Second)
		if kind, body := d.readPacket(); kind != mqttDisconnect {
			s.t.Fatalf("a member that was cut off gets the packet %#x %q", kind, body)
		}
		s.expectInGroup(url, filter, topic, 2, 3)
	})
	run("the member crashes after it is sent", func(s *spreadSession, url string, d regionDevice, release func()) {
		release()
		d.expectMessage(2)
		s.crashWithoutStoring("nyc")
		s.expectInGroup(url, filter, topic, 3)
	})
	run("its claim fails", func(s *spreadSession, url string, d regionDevice, release func()) {
		s.planet.Call("fra", "moved", "PUT /collection/clicks/truncate")
		s.planet.Pass(time.Second)
		release()
		s.publishExactlyOnce(url, topic, 3)
		d.expectMessage(3) // it needs the slot of message 2 in the window of the part
	})
	run("the client unsubscribes", func(s *spreadSession, url string, d regionDevice, release func()) {
		d.exchange(0xa2, "\x00\x02\x00"+mqttString(filter), 3, true)
		release()
		d.expectMessage(2)
		s.expectInGroup(url, filter, topic, 3)
	})
	run("the client leaves before it is sent", func(s *spreadSession, url string, d regionDevice, _ func()) {
		d.write(mqttDisconnect, "")
		s.planet.Pass(time.Second)
		s.expectInGroup(url, filter, topic, 2, 3)
	})
	t.Run("the shard moves", func(t *testing.T) {
		testnet.Run(t, func(t *testing.T) {
			p, _ := withOtherLocation(t, "fra/a1", "fra/a2")
			owner := p.Owner("fra")
			p.Call(owner, "shop", `POST /streams/clicks {"placement":{"shardBy":"_key","shards":2}}`)
			f, url := regionFabric{t, p, "shop"}, p.URL(owner)
			f.holdSharedMessage(url, filter, topic)
			moveFabric(p, "shop.s2of2", p.Peers(owner)[0]) // the shard of the topic
			p.Pass(time.Second)
			f.expectInGroup(url, filter, topic, 2, 3)
		})
	})
}
