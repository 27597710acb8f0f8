package node_test

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// probeGateway speaks a protocol of lines about the fabric shop. "?get CREDENTIAL" reads a document, and "?attach CREDENTIAL" attaches
// the connection. The reply is the name of the machine that serves the connection, or the status of an error.
type probeGateway struct {
	dispatcher *dispatch.Dispatcher
	machine    string
}

func addProbeGateway(c *node.Config, name string) {
	c.Protocols = append(c.Protocols, func(d *dispatch.Dispatcher) listen.Protocol {
		return listen.Protocol{Name: name, Detect: func(first byte) bool { return first == '?' }, ServeConn: probeGateway{d, c.Machine.Name}.serve}
	})
}

type rewoundConn struct {
	net.Conn
	in io.Reader
}

func (c rewoundConn) Read(p []byte) (int, error) { return c.in.Read(p) }

func (g probeGateway) serve(ctx context.Context, conn net.Conn) {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	s, in := g.dispatcher.NewSession(host), bufio.NewReader(conn)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		verb, credential, _ := strings.Cut(strings.TrimSpace(line), " ")
		s.Authorization, s.Fabric = credential, "shop"
		var pinned *dispatch.Attachment
		if verb == "?get" {
			_, err = dispatch.Run(ctx, s, command.Get{Collection: "c", Key: "k"})
		} else {
			rewound := rewoundConn{conn, io.MultiReader(strings.NewReader(line), in)}
			pinned, err = s.Attach(ctx, dispatch.Connection{Protocol: "probe", Conn: rewound, Operation: "connectByProbe"})
		}
		if pinned != nil {
			defer pinned.Release()
			context.AfterFunc(pinned.Lifetime, func() { _ = conn.Close() })
		}
		switch {
		case errors.Is(err, dispatch.ErrTunnelled):
			return
		case err != nil:
			_, _ = fmt.Fprintln(conn, errcode.From(err).Status)
		default:
			_, _ = fmt.Fprintln(conn, g.machine)
		}
	}
}

type probeClient struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
}

func (g *machineGroup) dialProbe(i int) probeClient {
	conn, err := testnet.Dial(g.t.Context(), "tcp", g.configs[i].HTTP.Listen)
	g.must(err)
	g.t.Cleanup(func() { _ = conn.Close() })
	g.must(conn.SetDeadline(time.Now().Add(3 * time.Minute)))
	return probeClient{g.t, conn, bufio.NewReader(conn)}
}

func (c probeClient) ask(verb, credential string) string {
	_, _ = fmt.Fprintf(c.conn, "?%s %s\n", verb, credential)
	line, err := c.in.ReadString('\n')
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(line)
}

func (c probeClient) expect(verb, want string) {
	c.t.Helper()
	if got := c.ask(verb, "apikey "+key); got != want {
		c.t.Fatalf("%s: got %q, want %q", verb, got, want)
	}
}

func (c probeClient) expectEnd() {
	c.t.Helper()
	if rest, err := io.ReadAll(c.in); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("want the end of the connection: %q, %v", rest, err)
	}
}

func (g *machineGroup) createProbedDocument() {
	g.createFabric("shop")
	_, err := g.client(0).InFabric("shop").Insert(within(g.t), "c", map[string]string{"_key": "k"}, client.WriteOptions{})
	g.must(err)
}

func TestProtocolOnSeveralMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, func(c *node.Config) { addProbeGateway(c, "probe") })
		g.start(0, 1, 2)
		g.makeOwner(0)
		g.createProbedDocument()
		var unattached, attached [3]probeClient
		for i := range 3 {
			unattached[i], attached[i] = g.dialProbe(i), g.dialProbe(i)
			unattached[i].expect("get", g.configs[i].Machine.Name)
			attached[i].expect("attach", "a")
		}
		g.moveFabric("shop", 1)
		for i := range 3 {
			attached[i].expectEnd()
			attached[i] = g.dialProbe(i)
			attached[i].expect("attach", "b")
			attached[i].expect("get", "b")
		}

		wrong := "Basic " + base64.StdEncoding.EncodeToString([]byte("root:wrong"))
		eventually(t, "wrong passwords are throttled", func() bool {
			return g.dialProbe(1).ask("attach", wrong) == "429"
		})

		g.makeOwner(2)
		for i := range 3 {
			attached[i].expectEnd()
			unattached[i].expect("get", g.configs[i].Machine.Name)
		}
		g.stop(0)
		unattached[0].expectEnd()
	})
}

func TestProtocolOnOneMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		cfg := g.configs[0]
		cfg.Machine = node.MachineConfig{}
		addProbeGateway(&cfg, "probe")
		newProbe := cfg.Protocols[0]
		cfg.Protocols[0] = func(d *dispatch.Dispatcher) listen.Protocol { // the store is not open yet
			s := d.NewSession("127.0.0.1")
			s.Authorization = "apikey " + key
			_, runErr := dispatch.Run(t.Context(), s, command.Get{Collection: "c", Key: "k"})
			_, attachErr := s.Attach(t.Context(), dispatch.Connection{})
			for _, err := range []error{runErr, attachErr} {
				if err == nil || !strings.Contains(err.Error(), "it is starting") {
					t.Errorf("during the start: %v", err)
				}
			}
			return newProbe(d)
		}
		single, err := node.Start(within(t), cfg)
		g.must(err)
		g.createProbedDocument()
		c := g.dialProbe(0)
		c.expect("attach", "")
		c.expect("get", "")
		g.must(single.Close(within(t)))
		c.expectEnd()
	})
}

func TestProtocolNamesAreChecked(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g := newMachineGroup(t, nil)
		for _, name := range []string{"", "raft", "mqtt", "delegate-mqtt"} { // each start needs the ports that the last one has freed
			cfg := g.configs[0]
			addProbeGateway(&cfg, name)
			_, err := node.StartMachine(within(t), cfg)
			wantMisconfigured(t, err, fmt.Sprintf("protocol %q", name))
			cfg.Machine = node.MachineConfig{}
			_, err = node.Start(within(t), cfg)
			wantMisconfigured(t, err, fmt.Sprintf("protocol %q", name))
		}
	})
}
