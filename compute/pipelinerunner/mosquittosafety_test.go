package pipelinerunner_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/internal/testport"
)

func acknowledgeAfterSecondCopy(t *testing.T, m *mosquitto) {
	var healed atomic.Bool
	isolate := func(db compute.Database) compute.Database { return isolatedDB{db, &healed} }
	m.restartWith(isolate)
	options := m.options("a") + ", client.id = 'source'"
	m.send("a", `{"v":1}`, true)
	m.deploy(copyProgram(options + ", durability = '2'"))
	m.awaitMessages("out", ":1}")
	m.awaitStatus("until a second location has the messages")
	m.stop()
	if got := readUncommitted(t, options, brokerPassword, nil, 1)[0]; string(got.Payload) != `{"v":1}` {
		t.Errorf("the broker has kept %s", got.Payload)
	}

	sendMany := func(first int) { // more than the broker sends without acknowledgements
		for i := range 2 * remote.MaxUnacknowledged {
			m.send("a", fmt.Sprintf(`{"v":%d}`, first+i), false)
		}
	}
	m.restartWith(isolate)
	sendMany(1000)
	m.awaitStatus("until a second location has the messages")
	healed.Store(true)
	m.awaitEach("out", ":1199}")
	m.awaitStatus("")
	if n := strings.Count(strings.Join(m.messages("out"), ""), ":1000}"); n != 1 {
		t.Errorf("a message that has waited arrives %d times", n)
	}

	healed.Store(false)
	m.deploy(copyProgram(options)) // by default, a location that is cut off goes on
	sendMany(2000)
	m.awaitEach("out", ":2199}")
}

// listenWithTLS adds a listener that demands a certificate of clients, and returns its port. The secrets "certificate" and "key" fit both ends.
func (m *mosquitto) listenWithTLS() (port int) {
	public, private, err := ed25519.GenerateKey(nil)
	m.check(err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "plant"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"plant"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	m.check(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	m.check(err)
	dir, port := filepath.Dir(m.config), testport.Take(m.t, 1)
	for name, block := range map[string]*pem.Block{"certificate": {Type: "CERTIFICATE", Bytes: certificate}, "key": {Type: "PRIVATE KEY", Bytes: key}} {
		m.check(os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600))
		m.setSecret(name, string(pem.EncodeToMemory(block)))
	}
	m.killBroker()
	config, err := os.ReadFile(m.config)
	config = fmt.Appendf(config, "listener %d 127.0.0.1\ncertfile %s/certificate\nkeyfile %[2]s/key\ncafile %[2]s/certificate\nrequire_certificate true\n", port, dir)
	m.check(errors.Join(err, os.WriteFile(m.config, config, 0o600)))
	m.startBroker()
	return port
}

func connectWithTLS(t *testing.T, m *mosquitto) {
	broker := fmt.Sprintf("type = 'mqtt', url = 'ssl://127.0.0.1:%d'%s", m.listenWithTLS(), brokerLogin)
	const trust, identity = ", ssl.ca.secret = 'certificate'", ", ssl.certificate.secret = 'certificate', ssl.key.secret = 'key'"
	m.send("in", `{"v":1}`, true)
	m.deploy(copyProgram(broker + ", topic = 'in'" + identity))
	m.awaitStatus("unknown authority")
	m.deploy(copyProgram(strings.Replace(broker, "127.0.0.1", "localhost", 1) + ", topic = 'in'" + trust + identity))
	m.awaitStatus("not localhost")
	m.deploy(copyProgram(broker + ", topic = 'in'" + trust))
	m.awaitStatus("ssl.certificate.secret")
	m.deploy("@App:name('p') CREATE SOURCE r WITH (" + broker + ", topic = 'in'" + trust + identity + ") (v LONG);" +
		"CREATE SINK w WITH (" + broker + ", topic = 'alarms/a', map.payload = '{{v}}'" + trust + identity + ") (v LONG); INSERT INTO w SELECT v FROM r;")
	if got := receive(t, m.alarms); got != "alarms/a 1" {
		t.Errorf("the alarm is %q", got)
	}
}
