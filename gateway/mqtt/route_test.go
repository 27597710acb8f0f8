package mqtt

import (
	"bufio"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
)

var brokerFabric = machineroute.Fabric{Tenant: "demo", Name: "_system"}

// delegate fakes machine "b" of a location with several machines. It runs the fabric in place of the leader (the owner), so the
// broker forwards its clients there.
type delegate struct {
	dispatch.Peer
	owner                  *testMachine
	server                 *Server
	routes                 *machineroute.Table
	forwarded              atomic.Int32
	unreachable, ownerLost atomic.Bool
}

func (d *delegate) Tunnel(ctx context.Context, _ string, viaOwner bool, conn net.Conn) error {
	if d.unreachable.Load() {
		return dispatch.ErrDeclined
	}
	d.forwarded.Add(1)
	to := d.server.backend.Dispatcher
	to.ServeTunnel(ctx, conn, viaOwner, Protocol(to).ServeConn)
	return nil
}

// testMachine is a dispatch.Transport and its dispatch.Fence.
type testMachine struct {
	dispatch.Transport
	server  *Server
	peer    dispatch.Peer
	deposed atomic.Bool
}

func newTestMachine(t *testing.T, service *api.Service, peer dispatch.Peer) *testMachine {
	m, log := &testMachine{peer: peer}, slog.New(slog.DiscardHandler)
	var err error
	m.server, err = New(Config{Service: service, Backend: dispatch.NewBackend(service, dispatch.New(m, log), log), Log: log, Registry: prometheus.NewRegistry()})
	must(t, err)
	return m
}

func (m *testMachine) Backend() (*dispatch.Backend, dispatch.Fence) { return m.server.backend, m }
func (m *testMachine) Peer(string) dispatch.Peer                    { return m.peer }
func (m *testMachine) Confirm(context.Context) error                { return m.Err() }

func (m *testMachine) Pause(ctx context.Context) bool {
	return env.Sleep(ctx, env.RealClock(), time.Second) == nil
}

func (m *testMachine) Err() error {
	if m.deposed.Load() {
		return errors.New("deposed")
	}
	return nil
}

func (d *delegate) sync(context.Context) error {
	if d.ownerLost.Load() {
		return errors.New("no owner")
	}
	return nil
}

// addDelegate makes the broker the owner of a location in which a second machine runs the fabric.
func addDelegate(b *broker) *delegate {
	d := &delegate{}
	d.routes = machineroute.NewTable(machineroute.Config{Self: "b", Clock: env.RealClock(), Sync: d.sync})
	b.service.Routes = machineroute.NewTable(machineroute.Config{Clock: env.RealClock()})
	service := api.New(api.Config{Planet: b, Access: b.access, Env: env.Real(), Routes: d.routes})
	d.owner = newTestMachine(b.t, b.service, d)
	b.server, d.server = d.owner.server, newTestMachine(b.t, service, d).server
	b.t.Cleanup(func() { d.server.Close(); service.Close() })
	d.routes.Set(brokerFabric, "b")
	b.service.Routes.Set(brokerFabric, "b")
	return d
}

func TestRouteForwardsPipelinedPackets(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		d := addDelegate(b)
		watcher, p := b.newWatcher(), b.openPeer(4)
		p.send(connectPacket{level: 4, client: "a"}.raw() + rawPacket(0x30, rawText("news/a"), "early"))
		p.expect("CONNACK 00")
		watcher.expect("news/a=early", "nothing")
		b.handshake(connectPacket{level: 5, client: "a", key: "demo.root.wrong"}, "CONNACK 86")
		if got := d.forwarded.Load(); got != 2 {
			t.Errorf("%d connections were forwarded, want the 2 with a valid key", got)
		}
	})
}

func TestRouteRefusesWithoutTheFabric(t *testing.T) {
	t.Parallel()
	inBothVersions(t, func(_ *testing.T, b *broker, level byte) {
		d, h := addDelegate(b), connectPacket{level: level, client: "a"}
		unavailable := map[byte]string{4: "CONNACK 03", 5: "CONNACK 88"}[level]
		subscriber := b.newPeer(5, "subscriber")
		d.ownerLost.Store(true)
		subscriber.send(rawPacket(0x82, rawUint16(1), rawList(), rawText("news/#"), "\x00"))
		subscriber.expect("DISCONNECT 8b")
		b.handshake(h, unavailable)
		d.ownerLost.Store(false)
		d.routes.Set(brokerFabric, "c")
		b.handshake(h, unavailable)

		d.unreachable.Store(true)
		p := b.openPeer(level)
		p.send(h.raw())
		<-p.ended
		p.expect(unavailable)
		p = b.openPeer(level)
		p.send(h.raw())
		synctest.Wait()
		b.service.Routes.Set(brokerFabric, machineroute.Owner)
		time.Sleep(time.Second)
		p.expect("CONNACK 00")
	})
}

// A tunnel to the new owner could not say that the client is a web page.
func TestRouteRefusesAtADeposedOwner(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		addDelegate(b).owner.deposed.Store(true)
		b.handshake(connectPacket{level: 5, client: "a"}, "CONNACK 88")
	})
}

func TestRouteDrainEndsConnectionsDespiteDelayedWills(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		d := addDelegate(b)
		connected := b.mustHandshake(delayedWillConnect("a", 600, 600))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if !d.server.backend.Drain(ctx) || len(d.server.sessions) > 0 {
			t.Error("the session has outlived its backend")
		}
		connected.expect("DISCONNECT 8b", "closed")
	})
}

type certifiedPipe struct{ net.Conn }

func (certifiedPipe) PeerCertificates() []*x509.Certificate { return []*x509.Certificate{{}} }

// A forwarded connection keeps the client's address, its certificates, and whether it is local.
func TestRouteKeepsClientAddressAndCertificates(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{true, false} {
		withBroker(t, func(t *testing.T, b *broker) {
			d, from := addDelegate(b), clientAddress{netip.MustParseAddrPort("127.0.0.1:1234"), local}
			near, far := net.Pipe()
			defer b.serving.Wait()
			defer near.Close()
			b.serving.Go(func() { b.server.serve(t.Context(), certifiedPipe{far}, from.address, local) })
			_, err := near.Write([]byte(connectPacket{level: 4, client: "a"}.raw()))
			must(t, err)
			synctest.Wait()
			if len(d.server.sessions) != 1 {
				t.Fatal("the delegate has no session")
			}
			for _, n := range d.server.sessions {
				if chain := n.conn.(certifiedConn).PeerCertificates(); n.peer != from || n.envelope.Local != local || len(chain) != 1 {
					t.Errorf("a client from %v arrives from %v with %d certificates", from, n.peer, len(chain))
				}
			}
		})
	}
}

func TestRouteMoveEndsConnectionsAndWills(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		d := addDelegate(b)
		reader := b.mustHandshake(persistentConnect(5, "reader"))
		reader.subscribe("news/#", 1)
		reader.dropConnection()
		h := delayedWillConnect("a", 600, 600)
		h.willFlags = flagQoS1
		b.mustHandshake(h).dropConnection()
		h.client = "connected"
		connected, began := b.mustHandshake(h), time.Now()

		must(t, b.service.Routes.Drain(t.Context(), brokerFabric, false))
		if err := d.routes.Drain(t.Context(), brokerFabric, false); err != machineroute.ErrBusy {
			t.Fatalf("a move that is not forced must not publish wills: %v", err)
		}
		must(t, d.routes.Drain(t.Context(), brokerFabric, true))
		if s := d.server; len(s.sessions)+len(s.hubs)+len(s.wills.delayed) > 0 || time.Since(began) >= time.Second {
			t.Errorf("after %s of virtual time the delegate has %d sessions, %d hubs and %d wills", time.Since(began), len(s.sessions), len(s.hubs), len(s.wills.delayed))
		}
		connected.expect("DISCONNECT 8b", "closed")
		reader = b.openPeer(5)
		reader.send(persistentConnect(5, "reader").raw())
		synctest.Wait()
		if len(reader.incoming) > 0 {
			t.Error("a client is answered during the move")
		}
		b.service.Routes.Set(brokerFabric, machineroute.Owner)
		reader.expect("CONNACK 00 present", "news/a=off q1", "news/a=off q1", "nothing")
	})
}

// The machine that takes a fabric over has run for longer than the session's expiry.
func TestRouteSessionSurvivesACrashedDelegate(t *testing.T) {
	t.Parallel()
	withBroker(t, func(_ *testing.T, b *broker) {
		h := persistentConnect(5, "a")
		b.crash(b.mustHandshake(h))
		b.service.Routes = machineroute.NewTable(machineroute.Config{Clock: env.RealClock()})
		b.server.stores.Started -= (2 * time.Hour).Milliseconds()
		time.Sleep(time.Second)
		b.handshake(h, "CONNACK 00 present")
	})
}

// hijackableWriter is a ResponseWriter whose Hijack returns conn.
type hijackableWriter struct {
	http.ResponseWriter
	conn net.Conn
}

func (u hijackableWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return u.conn, bufio.NewReadWriter(bufio.NewReader(u.conn), bufio.NewWriter(u.conn)), nil
}

func TestRouteMoveClosesUnresponsiveWebSocket(t *testing.T) {
	t.Parallel()
	withBroker(t, func(t *testing.T, b *broker) {
		b.service.Routes = machineroute.NewTable(machineroute.Config{Clock: env.RealClock()})
		near, far := net.Pipe()
		defer near.Close()
		hr := httptest.NewRequest(http.MethodGet, "/mqtt", nil)
		hr.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="}}
		b.serving.Go(func() { b.server.ServeHTTP(hijackableWriter{httptest.NewRecorder(), far}, hr) })
		b.serving.Go(func() { _, _ = io.Copy(io.Discard, near) })
		connect := connectPacket{level: 5, client: "a", will: "news/a=off", willFlags: flagRetain}.raw()
		_, err := near.Write(append([]byte{0x82, 0x80 | byte(len(connect)), 0, 0, 0, 0}, connect...)) // a binary frame with a mask of zeros
		must(t, err)
		synctest.Wait()
		must(t, b.service.Routes.Drain(t.Context(), brokerFabric, true))
		if len(b.server.sessions) > 0 {
			t.Error("the session has outlived the move")
		}
		b.service.Routes.Set(brokerFabric, machineroute.Owner)
		b.newWatcher().expect("news/a=off retain")
	})
}
