package apptest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// mosquitto runs a Mosquitto client to completion. It signs in with the test's API key unless args contain -u.
func mosquitto(t *testing.T, port int, name, input string, args ...string) (code int, output string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c := mosquittoCommand(ctx, port, name, args...)
	c.Stdin = strings.NewReader(input)
	out, err := c.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) || ctx.Err() != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return c.ProcessState.ExitCode(), string(out)
}

func mosquittoCommand(ctx context.Context, port int, name string, args ...string) *exec.Cmd {
	all := []string{"-p", strconv.Itoa(port)}
	if !strings.Contains(" "+strings.Join(args, " "), " -u ") {
		all = append(all, "-u", "apikey", "-P", apiKey)
	}
	return exec.CommandContext(ctx, name, append(all, args...)...)
}

// TestMQTTGuide runs the commands of the MQTT guide.
func TestMQTTGuide(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	testprogram.Path(t, "mosquitto_pub")
	runGuide(t, "streams/mqtt", 18, 6)
}

// TestKillKeepsMQTT kills a location while a device publishes to it with QoS 1, on the disk that loses what was not synced. A session at
// another location, which is killed as well, receives every message that was acknowledged.
func TestKillKeepsMQTT(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	testprogram.Path(t, "mosquitto_pub")
	m := newMesh(t, []string{"SELVEDGE_TEST_DISK=strict"})
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
	}
	for _, p := range m.processes {
		p.waitReady()
	}
	must(t, at(t, m.port).Stream("mqtt").Create(t.Context(), client.StreamInfo{}))
	until(t, "the stream is everywhere", func() string {
		if _, err := at(t, m.port+1).Stream("mqtt").Subscriptions(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	session := []string{"-i", "reader", "-c", "-q", "1", "-t", "numbers/#"}
	if code, out := mosquitto(t, m.port+1, "mosquitto_sub", "", append(session, "-E")...); code != 0 {
		t.Fatalf("subscribing ends with %d: %s", code, out)
	}
	acknowledged := publishUntilKill(t, m)
	t.Logf("%d messages were acknowledged", len(acknowledged))
	for i := range m.files {
		m.launch(i)
		m.processes[i].waitReady()
	}
	subscriber := startCommand(t, mosquittoCommand(t.Context(), m.port+1, "mosquitto_sub", session...))
	until(t, "all acknowledged messages are delivered", func() string {
		for line := range strings.Lines(subscriber.text()) {
			delete(acknowledged, strings.TrimSpace(line))
		}
		if len(acknowledged) > 0 {
			return fmt.Sprint(len(acknowledged), " are missing")
		}
		return ""
	})
}

// publishUntilKill publishes numbers at the first location, kills all locations on the way, and returns the numbers that were acknowledged. The
// publisher blocks while its log is unread, so it cannot finish before the kill.
func publishUntilKill(t *testing.T, m *planetOfProcesses) (acknowledged map[string]bool) {
	t.Helper()
	const messages, beforeKill = 60_000, 2000
	var lines strings.Builder
	for n := 1; n <= messages; n++ {
		fmt.Fprintln(&lines, n)
	}
	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	publisher := mosquittoCommand(ctx, m.port, "mosquitto_pub", "-q", "1", "-t", "numbers/all", "-l", "-d")
	publisher.Stdin = strings.NewReader(lines.String())
	out, err := publisher.StdoutPipe()
	must(t, err)
	must(t, publisher.Start())
	acknowledged = map[string]bool{}
	puback := regexp.MustCompile(`received PUBACK \(Mid: (\d+), RC:0\)`) // the first message has the id 1, and so on
	for log := bufio.NewScanner(out); log.Scan(); {
		found := puback.FindStringSubmatch(log.Text())
		if found == nil {
			continue
		}
		if acknowledged[found[1]] = true; len(acknowledged) == beforeKill {
			for _, p := range m.processes {
				p.kill()
			}
			stop()
		}
	}
	if err := publisher.Wait(); len(acknowledged) < beforeKill || len(acknowledged) == messages {
		t.Fatalf("%d messages were acknowledged (%v): the location was not killed in the middle", len(acknowledged), err)
	}
	return acknowledged
}

// TestMQTTRefuses checks the reasons that clients get for forbidden or invalid requests.
func TestMQTTRefuses(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	testprogram.Path(t, "mosquitto_pub")
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	folder := t.TempDir()
	must(t, os.WriteFile(folder+"/big", bytes.Repeat([]byte("x"), 1<<20+1), 0o600))
	for _, s := range []string{"open", "closed"} {
		must(t, at(t, m.port).Stream(s).Create(t.Context(), client.StreamInfo{}))
	}
	address := []string{"--url", url(m.port), "--api-key", apiKey}
	var key string
	for _, line := range []string{"role set sensor --write open --read closed", "key create device", "key roles device sensor"} {
		code, out := command(t, folder, nil, append(strings.Fields(line), address...)...)
		if code != 0 {
			t.Fatalf("%s: %s", line, out)
		}
		if line == "key create device" {
			key = regexp.MustCompile(`(?m)^demo\.device\.\S+`).FindString(out) // the output also has a note on the key's rights
		}
	}
	device := []string{"-u", "apikey", "-P", key}
	for _, c := range []struct {
		name, program, wantOutput string
		args                      []string
	}{
		{"a message", "mosquitto_pub", "", []string{"-q", "1", "-t", "open/a", "-m", "x"}},
		{"a wrong password", "mosquitto_pub", "Bad User Name or Password", []string{"-u", "root", "-P", "wrong", "-t", "open/a", "-m", "x"}},
		{"no credentials", "mosquitto_pub", "Bad User Name or Password", []string{"-u", "", "-t", "open/a", "-m", "x"}},
		{"another fabric", "mosquitto_pub", "ot authori", []string{"-u", "nowhere:apikey", "-P", apiKey, "-t", "open/a", "-m", "x"}},
		{"a message that is too long", "mosquitto_pub", "failed", []string{"-q", "1", "-t", "open/a", "-f", folder + "/big"}},
		{"a topic of the system", "mosquitto_pub", "Topic Name invalid", []string{"-q", "1", "-t", "$SYS/a", "-m", "x"}},
		{"a topic with too many levels", "mosquitto_pub", "Topic Name invalid", []string{"-q", "1", "-t", strings.Repeat("a/", 150) + "a", "-m", "x"}},
		{"a right that is there", "mosquitto_pub", "", append(device, "-q", "1", "-t", "open/a", "-m", "x")},
		{"no right to publish", "mosquitto_pub", "Not authorized", append(device, "-q", "1", "-t", "closed/a", "-m", "x")},
		{"no right to create a stream", "mosquitto_pub", "Not authorized", append(device, "-q", "1", "-t", "other/a", "-m", "x")},
		{"no right to read", "mosquitto_sub", "denied", append(device, "-t", "other/#", "-E")},
		{"a right to read", "mosquitto_sub", "", append(device, "-t", "closed/#", "-E")},
	} {
		code, out := mosquitto(t, m.port, c.program, "", append([]string{"-V", "5"}, c.args...)...)
		if c.wantOutput == "" && (code != 0 || out != "") || !strings.Contains(out, c.wantOutput) {
			t.Errorf("%s: ends with %d and says %q, want %q", c.name, code, out, c.wantOutput)
		}
	}
	// A connection ends when its key is removed.
	subscriber := startCommand(t, mosquittoCommand(t.Context(), m.port, "mosquitto_sub", append(device, "-V", "5", "-t", "closed/#")...))
	until(t, "the device is connected", func() string {
		if _, out := command(t, folder, nil, append([]string{"metrics", "--filter", "selvedge_mqtt_connections"}, address...)...); !regexp.MustCompile(`\s1\s`).MatchString(out) {
			return out
		}
		return ""
	})
	if code, out := command(t, folder, nil, append([]string{"key", "remove", "device"}, address...)...); code != 0 {
		t.Fatal(out)
	}
	select {
	case <-subscriber.exited: // it has connected again, and was refused
	case <-time.After(patience):
		t.Error("the connection is still open after its key was removed")
	}
}

// TestMQTTOverWebSocket speaks with a location as MQTT.js does in a browser.
func TestMQTTOverWebSocket(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newMesh(t, nil)
	m.files, m.names, m.processes = m.files[:1], m.names[:1], m.processes[:1]
	m.launch(0)
	m.processes[0].waitReady()
	socket, _, err := websocket.Dial(t.Context(), fmt.Sprintf("ws://127.0.0.1:%d/mqtt", m.port), &websocket.DialOptions{Subprotocols: []string{"mqtt"}})
	must(t, err)
	if socket.Subprotocol() != "mqtt" {
		t.Errorf("the subprotocol is %q", socket.Subprotocol())
	}
	conn := websocket.NetConn(t.Context(), socket, websocket.MessageBinary)
	defer func() { _ = conn.Close() }()
	text := func(s string) string { return string([]byte{0, byte(len(s))}) + s }
	body := text("MQTT") + "\x04\xc2\x00\x00" + text("browser") + text("apikey") + text(apiKey)
	for _, step := range []struct{ what, send, want string }{
		{"CONNECT", "\x10" + string(rune(len(body))) + body, "\x20\x02\x00\x00"},
		{"SUBSCRIBE", "\x82\x06\x00\x01" + text("a") + "\x00", "\x90\x03\x00\x01\x00"},
		{"PUBLISH", "\x30\x04" + text("a") + "x", "\x30\x04" + text("a") + "x"},
	} {
		_, err := conn.Write([]byte(step.send))
		must(t, err)
		got := make([]byte, len(step.want))
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != step.want {
			t.Fatalf("%s is answered with %q (%v), want %q", step.what, got, err, step.want)
		}
	}
}
