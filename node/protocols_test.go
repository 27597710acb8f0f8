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
	"github.com/selvedge-db/selvedge/internal/testplanet"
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

func dialProbe(p *testplanet.Planet, at string) probeClient {
	conn, err := testnet.Dial(p.Context(), "tcp", p.Machine(at).Config.HTTP.Listen)
	p.Must(err)
	p.Cleanup(func() { _ = conn.Close() })
	p.Must(conn.SetDeadline(time.Now().Add(3 * time.Minute)))
	return probeClient{p.T, conn, bufio.NewReader(conn)}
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

func createProbedDocument(p *testplanet.Planet) {
	createFabric(p, "shop")
	_, err := p.Client("fra", "shop").Insert(p.Ctx(), "c", map[string]string{"_key": "k"}, client.WriteOptions{})
	p.Must(err)
}

func TestProtocolOnSeveralMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { addProbeGateway(c, "probe") }
		p.Add("fra/a1", "fra/a2", "fra/a3")
		p.MakeOwner("fra/a1")
		createProbedDocument(p)
		var unattached, attached [3]probeClient
		for i, m := range p.Find("") {
			unattached[i], attached[i] = dialProbe(p, m.Name), dialProbe(p, m.Name)
			unattached[i].expect("get", m.Config.Machine.Name)
			attached[i].expect("attach", "a1")
		}
		moveFabric(p, "shop", "fra/a2")
		for i, m := range p.Find("") {
			attached[i].expectEnd()
			attached[i] = dialProbe(p, m.Name)
			attached[i].expect("attach", "a2")
			attached[i].expect("get", "a2")
		}

		wrong := "Basic " + base64.StdEncoding.EncodeToString([]byte("root:wrong"))
		p.Await("wrong passwords are throttled", func() bool {
			return dialProbe(p, "fra/a2").ask("attach", wrong) == "429"
		})

		p.MakeOwner("fra/a3")
		for i, m := range p.Find("") {
			attached[i].expectEnd()
			unattached[i].expect("get", m.Config.Machine.Name)
		}
		p.Stop("fra/a1")
		unattached[0].expectEnd()
	})
}

func TestProtocolOnOneMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		cfg := &p.Define("fra").Config
		addProbeGateway(cfg, "probe")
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
		p.Start("fra")
		createProbedDocument(p)
		c := dialProbe(p, "fra")
		c.expect("attach", "")
		c.expect("get", "")
		p.Stop("fra")
		c.expectEnd()
	})
}

func TestProtocolNamesAreChecked(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		for _, m := range []*testplanet.Machine{p.Define("fra/a1"), p.Define("syd")} {
			for _, name := range []string{"", "raft", "mqtt", "delegate-mqtt"} { // each start needs the ports that the last one has freed
				m.Config.Protocols = nil
				addProbeGateway(&m.Config, name)
				wantMisconfigured(t, p.TryStart(m.Name), fmt.Sprintf("protocol %q", name))
			}
		}
	})
}
