package apptest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

const (
	proxiesPage = "../docs/operate/proxies.md"
	proxyHost   = "fra.example.org"
)

// plainNginx has no setting but the address of the location.
const plainNginx = `events {}
http {
    server {
        listen 443 ssl;
        ssl_certificate /etc/ssl/private/fra.pem;
        ssl_certificate_key /etc/ssl/private/fra.pem;
        location / { proxy_pass http://127.0.0.1:8400; }
    }
}
`

// TestProxies runs the files of the page about proxies, on ports of this test.
func TestProxies(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	files := map[string]string{}
	for _, b := range blocks(t, proxiesPage, "") {
		files[b.kind] = b.text
	}
	folder, port := t.TempDir(), testport.Take(t, 2)
	config := strings.NewReplacer(":8400", fmt.Sprint(":", port), ":8500", fmt.Sprint(":", port+1),
		"/var/lib/selvedge/", "", "/var/lib/selvedge-marker/", "").Replace(files["yaml"])
	must(t, os.WriteFile(filepath.Join(folder, "fra.yaml"), []byte(config), 0o600))
	start(t, folder, []string{"SELVEDGE_ROOT_KEY=" + apiKey, "SELVEDGE_MESH_KEY=one-secret-for-all-locations"}, "serve", "--config", "fra.yaml").waitReady()
	for name, c := range map[string]struct{ program, config string }{
		"nginx": {"nginx", files["nginx"]}, "haproxy": {"haproxy", files["haproxy"]}, "defaults": {"nginx", plainNginx},
	} {
		t.Run(name, func(t *testing.T) {
			program := testprogram.Path(t, c.program)
			p := startReverseProxy(t, program, c.config, port)
			p.post("/_api/collection", `{"name":"`+name+`"}`)
			p.checkEvents(name)
			if c.config != plainNginx {
				p.post("/_api/document/"+name, `{"fill":"`+strings.Repeat("x", 1100_000)+`"}`)
				p.checkWebSocket(name)
				p.checkMQTT()
			}
		})
	}
}

// reverseProxy is a running proxy and its client. It serves HTTPS on port, and MQTT on the next one.
type reverseProxy struct {
	t      *testing.T
	ctx    context.Context
	port   int
	dialer *tls.Dialer
	client *http.Client
}

func startReverseProxy(t *testing.T, program, config string, location int) *reverseProxy {
	t.Helper()
	folder, port := t.TempDir(), testport.Take(t, 2)
	certificate, file := filepath.Join(folder, "fra.pem"), filepath.Join(folder, "proxy.conf")
	roots := writeProxyCertificate(t, certificate)
	nginxFiles := "\nhttp {\naccess_log off;" // the defaults are folders of the system
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		nginxFiles += fmt.Sprintf("%s_temp_path %s;", kind, filepath.Join(folder, kind))
	}
	web, mqtt := fmt.Sprint("127.0.0.1:", port), fmt.Sprint("127.0.0.1:", port+1)
	config = strings.NewReplacer("listen 443", "listen "+web, "bind :443", "bind "+web, "listen 8883", "listen "+mqtt, "bind :8883", "bind "+mqtt,
		":8400", fmt.Sprint(":", location), "/etc/ssl/private/fra.pem", certificate, "\nhttp {", nginxFiles).Replace(config)
	must(t, os.WriteFile(file, []byte(config), 0o600))
	args := []string{"-db", "-n", "100", "-f", file}
	if filepath.Base(program) == "nginx" { // as one process, so that no worker outlives the test
		args = []string{"-p", folder, "-c", file, "-g", "daemon off; master_process off; error_log stderr; pid nginx.pid;"}
	}
	running := startCommand(t, exec.Command(program, args...))

	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	t.Cleanup(cancel)
	p := &reverseProxy{t: t, ctx: ctx, port: port, dialer: &tls.Dialer{Config: &tls.Config{RootCAs: roots, ServerName: proxyHost}}}
	p.client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialTLSContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return p.dialer.DialContext(ctx, network, web)
		}}}
	until(t, "the proxy listens", func() string {
		select {
		case <-running.exited:
			t.Fatalf("%s has ended", program)
		default:
		}
		c, err := p.dialer.DialContext(ctx, "tcp", web)
		if err != nil {
			return err.Error()
		}
		_ = c.Close()
		return ""
	})
	return p
}

// writeProxyCertificate writes a self-signed certificate and its key into one file, and returns the pool that trusts it.
func writeProxyCertificate(t *testing.T, file string) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{DNSNames: []string{proxyHost}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = proxyHost
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	must(t, os.WriteFile(file, text, 0o600))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return roots
}

// open returns the body of a successful reply, which the caller closes.
func (p *reverseProxy) open(method, path, body string) io.ReadCloser {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.ctx, method, "https://"+proxyHost+path, strings.NewReader(body))
	must(p.t, err)
	request.Header.Set("Authorization", "apikey "+apiKey)
	reply, err := p.client.Do(request)
	must(p.t, err)
	if reply.StatusCode/100 != 2 {
		text, _ := io.ReadAll(reply.Body)
		p.t.Fatalf("%s %s: %s %s", method, path, reply.Status, text)
	}
	return reply.Body
}

func (p *reverseProxy) post(path, body string) {
	p.t.Helper()
	must(p.t, p.open(http.MethodPost, path, body).Close())
}

// checkEvents waits for an event of each route with server-sent events. A buffering proxy would hold the first two back for good.
func (p *reverseProxy) checkEvents(collection string) {
	for i, c := range []struct{ path, want string }{
		{"/_api/changes?collection=" + collection, "marker0"},
		{"/_api/live?query=FOR+d+IN+" + collection + "+RETURN+d._key", "marker1"},
		{"/_api/mesh/live", "https://" + proxyHost},
	} {
		events := p.open(http.MethodGet, c.path, "")
		p.post("/_api/document/"+collection, fmt.Sprintf(`{"_key":"marker%d"}`, i))
		for lines := bufio.NewScanner(events); !strings.Contains(lines.Text(), c.want); {
			if !lines.Scan() {
				p.t.Fatalf("%s ended without %s: %v", c.path, c.want, lines.Err())
			}
		}
		_ = events.Close()
	}
}

func (p *reverseProxy) dialWebSocket(path string, subprotocols ...string) *websocket.Conn {
	p.t.Helper()
	socket, _, err := websocket.Dial(p.ctx, "wss://"+proxyHost+path,
		&websocket.DialOptions{HTTPClient: p.client, Subprotocols: subprotocols, HTTPHeader: http.Header{"Authorization": {"apikey " + apiKey}}})
	must(p.t, err)
	p.t.Cleanup(func() { _ = socket.CloseNow() })
	return socket
}

func (p *reverseProxy) checkWebSocket(collection string) {
	socket := p.dialWebSocket("/_ws/ws/v2/consumer/persistent/demo/c8local._system/" + collection + "/follower")
	p.post("/_api/document/"+collection, `{"_key":"framed"}`)
	if _, frame, err := socket.Read(p.ctx); err != nil || !bytes.Contains(frame, []byte(`"key":"framed"`)) {
		p.t.Errorf("the WebSocket delivers %.200s, %v", frame, err)
	}
}

// checkMQTT signs in with MQTT 3.1.1, on the port for MQTT and over a WebSocket.
func (p *reverseProxy) checkMQTT() {
	direct, err := p.dialer.DialContext(p.ctx, "tcp", fmt.Sprint("127.0.0.1:", p.port+1))
	must(p.t, err)
	defer func() { _ = direct.Close() }()
	must(p.t, direct.SetDeadline(time.Now().Add(patience)))
	for name, conn := range map[string]net.Conn{"tls": direct, "websocket": websocket.NetConn(p.ctx, p.dialWebSocket("/mqtt", "mqtt"), websocket.MessageBinary)} {
		connect := []byte("\x10\x00\x00\x04MQTT\x04\xc2\x00\x00") // with a user, a password and a clean session
		for _, text := range []string{name, "apikey", apiKey} {
			connect = append(append(connect, 0, byte(len(text))), text...)
		}
		connect[1] = byte(len(connect) - 2)
		_, err := conn.Write(connect)
		must(p.t, err)
		connack := make([]byte, 4)
		if _, err := io.ReadFull(conn, connack); err != nil || string(connack) != "\x20\x02\x00\x00" {
			p.t.Errorf("CONNECT over %s is answered with %x, %v", name, connack, err)
		}
	}
}
