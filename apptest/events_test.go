package apptest

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// startDelayProxy starts a TCP proxy to a local port that adds a delay in each direction, and returns its address.
func startDelayProxy(t *testing.T, port int, delay time.Duration) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
			if err != nil {
				_ = near.Close()
				continue
			}
			go copyDelayed(far, near, delay)
			go copyDelayed(near, far, delay)
		}
	}()
	return l.Addr().String()
}

// shop is the cluster and the example program of docs/streams/events.md.
type shop struct {
	*planetOfProcesses
	program string
	wan     []string // addresses of the delay proxies through which the locations reach each other
}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{planetOfProcesses: newMesh(t, nil)}
	for i, delay := range []time.Duration{40, 125, 110} {
		s.wan = append(s.wan, startDelayProxy(t, s.port+3+i, delay*time.Millisecond))
	}
	for _, file := range s.files {
		text, err := os.ReadFile(filepath.Join(s.folder, file))
		must(t, err)
		before, joins, _ := strings.Cut(string(text), "join:")
		for i, address := range s.wan {
			joins = strings.ReplaceAll(joins, fmt.Sprintf("127.0.0.1:%d", s.port+3+i), address)
		}
		if joins != "" {
			must(t, os.WriteFile(filepath.Join(s.folder, file), []byte(before+"join:"+joins), 0o600))
		}
	}
	for i := range s.files {
		s.open(i)
	}
	for _, p := range s.processes {
		p.waitReady()
	}
	return s
}

// open starts or restarts a location, on a test disk that loses unsynced writes when the process is killed.
func (s *shop) open(i int) {
	s.processes[i] = start(s.t, s.folder, []string{"SELVEDGE_MESH_ADVERTISE=" + s.wan[i], "SELVEDGE_TEST_DISK=strict"}, "serve", "--config", s.files[i])
}

// build compiles the program of the guide, for the ports of this test.
func (s *shop) build(text string) {
	s.t.Helper()
	s.program = buildProgram(s.t, s.folder, "shop", regexp.MustCompile(`:840(\d)`).ReplaceAllStringFunc(text, func(port string) string {
		return fmt.Sprintf(":%d", s.port+int(port[len(port)-1]-'0'))
	}))
}

// buildProgram compiles the program of a guide, and returns the path of the binary.
func buildProgram(t *testing.T, folder, name, text string) string {
	t.Helper()
	program := filepath.Join(folder, name)
	must(t, os.WriteFile(program+".go", []byte(text), 0o600))
	c := exec.Command("go", "build", "-o", program, program+".go")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("the program of the guide: %v\n%s", err, out)
	}
	return program
}

func (s *shop) run(what, city string) *process {
	c := exec.Command(s.program, what, city)
	c.Env = append(os.Environ(), "SELVEDGE_API_KEY="+apiKey)
	return startCommand(s.t, c)
}

// TestEvents runs the guide about events: three cities sell, and each packs its orders exactly once, while one location is
// killed and restarted. A reader at another location must never see a message before the order that it refers to.
func TestEvents(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newShop(t)
	commands := &story{t: t, folder: s.folder, port: s.port, env: []string{"PATH=" + filepath.Dir(built) + ":" + os.Getenv("PATH"), "SELVEDGE_URL=" + url(s.port)}}
	check := ""
	for _, b := range blocks(t, "../docs/streams/events.md", "") {
		switch b.kind {
		case "sh":
			commands.script(b.text)
		case "go":
			s.build(b.text)
		case "c8ql":
			check, _, _ = strings.Cut(b.text, "-->")
		}
	}
	var sellers []*process
	for i, city := range s.names {
		until(t, "the stream at "+city, func() string {
			if _, err := at(t, s.port+i).Stream("sales").Subscriptions(t.Context()); err != nil {
				return err.Error()
			}
			return ""
		})
		s.run("pack", city).waitReady()
	}
	dashboard := s.run("watch", "syd")
	seen := make(chan error, 1)
	go func() { seen <- ordersBeforeMessages(t, s.port+1, 600) }()
	for _, city := range s.names {
		sellers = append(sellers, s.run("sell", city))
	}
	fra := at(t, s.port)
	hasAtLeast := func(collection string, least int64) func() string {
		return func() string {
			n, err := fra.Count(t.Context(), collection)
			if err != nil || n < least {
				return fmt.Sprintf("%d of %d, %v", n, least, err)
			}
			return ""
		}
	}
	until(t, "some parcels", hasAtLeast("parcels", 60))
	s.processes[2].kill()
	until(t, "the others go on", hasAtLeast("parcels", 120))
	s.open(2)
	s.processes[2].waitReady()
	for i, p := range sellers {
		select {
		case <-p.exited:
		case <-time.After(patience):
			t.Fatalf("the seller in %s does not end", s.names[i])
		}
	}
	must(t, <-seen)
	s.converge("orders", 600)
	s.converge("parcels", 600)
	var wrong []json.RawMessage
	must(t, fra.QueryAll(t.Context(), client.Query{Text: check}, &wrong))
	if len(wrong) > 0 {
		t.Errorf("orders without exactly one parcel: %s", wrong)
	}
	var minutes []json.RawMessage
	must(t, at(t, s.port+1).QueryAll(t.Context(), client.Query{Text: `FOR o IN orders COLLECT minute = DATE_FORMAT(o.at, "%hh:%ii") WITH COUNT INTO orders RETURN {minute, orders}`}, &minutes))
	want, err := json.Marshal(minutes)
	must(t, err)
	until(t, "the dashboard", func() string {
		lines := strings.Split(strings.TrimSpace(dashboard.text()), "\n")
		if last := lines[len(lines)-1]; last != string(want) {
			return fmt.Sprintf("it shows %s, and the query gives %s", last, want)
		}
		return ""
	})
}

// ordersBeforeMessages reads the given number of messages at a location, and checks that the order of each already exists there.
func ordersBeforeMessages(t *testing.T, port, messages int) error {
	c, err := client.New(client.Config{URL: url(port), APIKey: apiKey, Sessionless: true}) // a session would wait for the order
	if err != nil {
		return err
	}
	defer c.CloseIdle()
	for after := client.FromEarliest; messages > 0; {
		list, next, err := c.Stream("sales").Read(t.Context(), after, 100, time.Minute)
		if err != nil {
			return err
		}
		for _, m := range list {
			var sale struct{ Order string }
			if err := json.Unmarshal(m.Value, &sale); err != nil {
				return err
			}
			if _, err := c.Get(t.Context(), "orders", sale.Order, nil); err != nil {
				return fmt.Errorf("the message of %s came before the order: %w", sale.Order, err)
			}
		}
		after, messages = next, messages-len(list)
	}
	return nil
}
