package pipelinerunner_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
)

const (
	brokerPassword = "a long password"
	brokerLogin    = ", username = 'edge', password.secret = 'broker'"
)

// mosquitto is a real broker without persistence, and a client of it. The user edge may use all topics but alarms/denied.
type mosquitto struct {
	*location
	address, config string
	process         *exec.Cmd
	client          *paho.Client
	alarms          chan string // "TOPIC PAYLOAD" of each message below alarms/
}

func TestMosquitto(t *testing.T) {
	t.Parallel()
	testprogram.Path(t, "mosquitto_passwd")
	for name, test := range map[string]func(*testing.T, *mosquitto){"guide": runOvens, "source": loseNoMessage, "sink": keepRowsDuringOutage, "QoS": reportLowerQoS,
		"second copy": acknowledgeAfterSecondCopy, "TLS": connectWithTLS, "stored": continueStoredSession} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newMosquitto(t))
		})
	}
}

func newMosquitto(t *testing.T) *mosquitto {
	dir, port := t.TempDir(), testport.Take(t, 1)
	m := &mosquitto{location: newNetworkedLocation(t, loopback), address: fmt.Sprint("127.0.0.1:", port), config: filepath.Join(dir, "conf"), alarms: make(chan string, 1000)}
	me, err := user.Current()
	m.check(err)
	m.check(os.WriteFile(m.config, fmt.Appendf(nil, "listener %d 127.0.0.1\nuser %s\npassword_file %s/passwords\nacl_file %[3]s/acl\nset_tcp_nodelay true\n", port, me.Username, dir), 0o600))
	m.check(os.WriteFile(filepath.Join(dir, "acl"), []byte("user edge\ntopic deny alarms/denied\ntopic readwrite #\n"), 0o600))
	m.check(exec.Command("mosquitto_passwd", "-b", "-c", filepath.Join(dir, "passwords"), "edge", brokerPassword).Run())
	m.setSecret("broker", brokerPassword)
	m.startBroker()
	t.Cleanup(m.killBroker)
	return m
}

func (m *mosquitto) startBroker() {
	program := testprogram.Path(m.t, "mosquitto")
	m.process = exec.Command(program, "-c", m.config)
	m.check(m.process.Start())
	var conn net.Conn
	var err error
	m.await(func() (any, bool) { conn, err = net.Dial("tcp", m.address); return err, err == nil })
	m.client = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), OnPublishReceived: []func(paho.PublishReceived) (bool, error){
		func(p paho.PublishReceived) (bool, error) {
			m.alarms <- p.Packet.Topic + " " + string(p.Packet.Payload)
			return true, nil
		}}})
	_, err = m.client.Connect(m.t.Context(), &paho.Connect{ClientID: "test", Username: "edge", UsernameFlag: true, Password: []byte(brokerPassword), PasswordFlag: true})
	m.check(err)
	_, err = m.client.Subscribe(m.t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "alarms/+"}}})
	m.check(err)
}

func (m *mosquitto) killBroker() {
	_ = m.process.Process.Kill()
	_ = m.process.Wait() // its error is the signal
}

func (m *mosquitto) send(topic, payload string, retain bool) {
	m.t.Helper()
	_, err := m.client.Publish(m.t.Context(), &paho.Publish{Topic: topic, QoS: 1, Retain: retain, Payload: []byte(payload)})
	m.check(err)
}

func (m *mosquitto) options(topic string) string {
	return "type = 'mqtt', topic = '" + topic + "', url = 'tcp://" + m.address + "'" + brokerLogin
}

// awaitEach waits until a stream has each of some texts, which may be repeated.
func (l *location) awaitEach(name string, want ...string) {
	l.t.Helper()
	l.await(func() (any, bool) {
		got := strings.Join(l.messages(name), " ")
		return got, !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(got, text) })
	})
}

func runOvens(t *testing.T, m *mosquitto) {
	m.send("ovens/a/celsius", "260.5", true)
	m.deploy(guideProgram(t, "connectors.md", 0, "tcp://"+m.address))
	if got := receive(t, m.alarms); got != "alarms/a too hot: 260.5" {
		t.Errorf("the alarm is %q", got)
	}
	m.send("ovens/b/celsius", strings.Repeat("9", 3*remote.MaxMessageBytes), false)
	m.send("ovens/b/celsius", "20", false)
	m.send("ovens/c/celsius", "300", false)
	if got := receive(t, m.alarms); got != "alarms/c too hot: 300" {
		t.Errorf("the alarm is %q", got)
	}
	m.awaitMessages("p-faults", "the payload has more than")
}

func loseNoMessage(t *testing.T, m *mosquitto) {
	options := m.options("a/#") + ", client.id = 'source'"
	m.send("a/first", `{"v":1}`, true)
	m.deploy(copyProgram(options))
	m.awaitMessages("out", ":1}")

	m.stop()
	m.send("a/b", `{"v":2}`, false)
	readUncommitted(t, options, brokerPassword, nil, 1)
	m.start()
	m.awaitEach("out", ":2}")
	for i := range 300 { // more than the broker sends without acknowledgements
		m.send("a/b", fmt.Sprintf(`{"v":%d}`, 100+i), false)
	}
	m.awaitEach("out", ":100}", ":399}")

	m.send("b", `{"v":3}`, true)
	m.deploy(copyProgram(strings.Replace(options, "a/#", "b", 1)))
	m.awaitEach("out", ":3}")
	m.send("a/b", `{"v":4}`, false)
	m.send("b", `{"v":5}`, false)
	if m.awaitEach("out", ":5}"); slices.Contains(m.messages("out"), `{"v":4}`) {
		t.Error("the earlier topic is still read")
	}

	m.killBroker()
	m.startBroker()
	m.awaitMessages("p-faults", "no longer has the session")
}

func keepRowsDuringOutage(t *testing.T, m *mosquitto) {
	m.setSecret("broker", "wrong")
	m.deploy(sendProgram(m.options("alarms/{{w}}") + ", map.payload = '{{v}}'"))
	m.publish("s", `{"w":"a/b"}`, `{"w":"bell\u0007"}`, `{"w":"denied"}`)
	const rows = 50 // more than the broker takes without acknowledging them
	for i := range rows {
		m.publish("s", fmt.Sprintf(`{"v":%d,"w":"a"}`, i))
	}
	m.awaitStatus("the broker refuses the connection")
	m.stop()
	m.setSecret("broker", brokerPassword)
	m.start()
	for i := range rows {
		if got := receive(t, m.alarms); got != fmt.Sprint("alarms/a ", i) {
			t.Fatalf("message %d is %q", i, got)
		}
	}
	m.awaitMessages("p-faults", "cannot be a level", "cannot be a topic", "the broker refuses the message")
	m.awaitStatus("")
}

func reportLowerQoS(_ *testing.T, m *mosquitto) {
	m.killBroker()
	config, err := os.ReadFile(m.config)
	m.check(errors.Join(err, os.WriteFile(m.config, append(config, "max_qos 0\n"...), 0o600)))
	m.startBroker()
	m.deploy(copyProgram(m.options("in")))
	m.awaitStatus("grants only QoS 0")
}
