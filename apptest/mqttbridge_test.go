package apptest

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// siteConfig is the configuration of a Mosquitto broker at a customer's site, with placeholders for the port, the user and the folder.
const siteConfig = `listener %d 127.0.0.1
allow_anonymous true
user %s
persistence true
persistence_location %s/
`

// bridgeConfig is a bridge for the topics below its name. Only the pause before it connects again differs from the defaults.
const bridgeConfig = `
connection %[1]s
address 127.0.0.1:%[2]d
remote_username apikey
remote_password %[3]s
restart_timeout 1
topic %[1]s/plain both
topic %[1]s/up out 2
topic %[1]s/down in 2
topic %[1]s/both/# both 1
`

// siteBridge is one bridge between Mosquitto (the site) and a location (the hub), with a subscribed client at each end.
type siteBridge struct {
	name      string
	site, hub *pahoClient
	phase     string // begins each payload; a restart may repeat messages of the phases before it
}

// TestMQTTBridge attaches Mosquitto to a location by a bridge with default settings, and by one that speaks MQTT 5. Messages and retained messages
// cross in both directions without loops. The first bridge loses nothing when either side restarts.
func TestMQTTBridge(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	program := testprogram.Path(t, "mosquitto")
	m, port, folder := startOneLocation(t), testport.Take(t, 1), t.TempDir()
	me, err := user.Current()
	must(t, err)
	file := filepath.Join(folder, "mosquitto.conf")
	must(t, os.WriteFile(file, []byte(fmt.Sprintf(siteConfig, port, me.Username, folder)+fmt.Sprintf(bridgeConfig, "default", m.port, apiKey)+
		fmt.Sprintf(bridgeConfig, "five", m.port, apiKey)+"bridge_protocol_version mqttv50\n"), 0o600))
	bridges := []*siteBridge{{name: "default"}, {name: "five"}}
	for _, b := range bridges {
		b.hub = b.connect(t, m.port)
		b.hub.retain(b.name+"/both/state/hub", "before the bridge")
	}
	site := startMosquitto(t, program, file)
	for _, b := range bridges {
		b.site = b.connect(t, port)
		b.expectRetained(t, port, "hub", "before the bridge") // the bridge subscribes to this topic last
		b.phase = "1"
		b.exchange()
		b.site.retain(b.name+"/both/state/site", "from the site")
		b.expectRetained(t, m.port, "site", "from the site")
		b.hub.retain(b.name+"/both/state/live", "from the hub")
		b.expectRetained(t, port, "live", "from the hub")
	}

	// Mosquitto's MQTT 5 bridge sets no session expiry, so no messages are queued for it during a restart.
	b := bridges[0]
	m.processes[0].kill()
	b.phase = "2"
	b.publish(b.site, "both/live", "while the location is down", 1)
	b.expect(b.site, "while the location is down")
	m.launch(0)
	m.processes[0].waitReady()
	b.hub = b.connect(t, m.port)
	b.expectAfterRestart(b.hub, "while the location is down")

	site.stop()
	b.phase = "3"
	b.publish(b.hub, "both/live", "while the site is down", 1)
	b.expect(b.hub, "while the site is down")
	startMosquitto(t, program, file)
	b.site = b.connect(t, port)
	b.expectAfterRestart(b.site, "while the site is down")
}

func startMosquitto(t *testing.T, program, file string) *process {
	t.Helper()
	p := startCommand(t, exec.Command(program, "-c", file))
	until(t, "Mosquitto runs", func() string {
		if text := p.text(); !strings.Contains(text, " running") {
			return "only " + strconv.Quote(text)
		}
		return ""
	})
	return p
}

// connect connects the client at one end. Its session outlives a restart of that end.
func (b *siteBridge) connect(t *testing.T, port int) *pahoClient {
	t.Helper()
	c := connectPaho(t, port, fmt.Sprint(b.name, "-", port), withSession)
	if !c.connack.SessionPresent {
		c.subscribe(b.name+"/+", 1).subscribe(b.name+"/both/live", 1)
	}
	return c
}

// exchange sends messages from both ends in turn. A message that looped would arrive before the next one of its topic.
func (b *siteBridge) exchange() {
	b.hub.t.Helper()
	for i, step := range []struct {
		from  *pahoClient
		topic string
		qos   byte
	}{
		{b.site, "both/live", 1}, {b.hub, "both/live", 1}, {b.site, "both/live", 1}, {b.site, "plain", 0}, {b.hub, "plain", 0}, {b.site, "plain", 0},
		{b.site, "up", 2}, {b.hub, "down", 2},
	} {
		b.publish(step.from, step.topic, fmt.Sprint(i), step.qos)
		b.expect(b.site, fmt.Sprint(i))
		b.expect(b.hub, fmt.Sprint(i))
	}
}

// expectAfterRestart expects the message that was queued for the restarted end, and then checks that the bridge works as before.
func (b *siteBridge) expectAfterRestart(c *pahoClient, text string) {
	c.t.Helper()
	b.expect(c, text)
	b.phase += " resumed"
	b.exchange()
}

func (b *siteBridge) publish(c *pahoClient, topic, text string, qos byte) {
	c.t.Helper()
	c.publish(b.name+"/"+topic, b.phase+": "+text, qos)
}

// expect checks the next message of the current phase, and skips those of other phases.
func (b *siteBridge) expect(c *pahoClient, text string) {
	c.t.Helper()
	for {
		got := c.next()
		if phase, rest, _ := strings.Cut(string(got.Payload), ": "); phase == b.phase {
			if rest != text {
				c.t.Fatalf("%s gets %q of %s, want %q", c.ClientID(), got.Payload, got.Topic, text)
			}
			return
		}
	}
}

// expectRetained waits until a message has reached an end, and checks that a later subscription gets it as a retained message.
func (b *siteBridge) expectRetained(t *testing.T, port int, key, payload string) {
	t.Helper()
	topic := b.name + "/both/state/" + key
	connectPaho(t, port, "early").subscribe(topic, 0).expect(topic, payload)
	late := connectPaho(t, port, "late").subscribe(topic, 0)
	if !late.expect(topic, payload).Retain {
		t.Errorf("%s is not retained at port %d", topic, port)
	}
	must(t, late.Disconnect(&paho.Disconnect{}))
}
