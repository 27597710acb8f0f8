package apptest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
)

// crashTestEnv gives machines a disk that loses unsynced writes, and a failure timeout that is long enough for a busy test host.
var crashTestEnv = []string{"SELVEDGE_TEST_DISK=strict", "SELVEDGE_MACHINE_TIMEOUT=1s"}

// machinePlanet is a cluster whose locations have three machines each, one process per machine. Machine i belongs to location i/3.
type machinePlanet struct {
	t            testing.TB
	binary       string // what launch starts
	folder       string
	port         int // first port for clients
	internalPort int // first port for traffic between locations and between machines
	locations    []string
	sections     []string // the manual's "machine:" settings: for machines a, b and c, and for a after the first start
	environment  []string
	processes    []*process
	fabric       string // the fabric that new clients use
}

func newMachinePlanet(t testing.TB, environment []string, locations ...string) *machinePlanet {
	return newMachinePlanetOf(t, built, environment, locations...)
}

func newMachinePlanetOf(t testing.TB, binary string, environment []string, locations ...string) *machinePlanet {
	page, err := os.ReadFile("../docs/operate/machines.md")
	must(t, err)
	p := &machinePlanet{t: t, binary: binary, folder: t.TempDir(), port: testport.Take(t, 3*len(locations)), internalPort: testport.Take(t, 6*len(locations)), locations: locations, environment: environment,
		sections: regexp.MustCompile(`(?m)^machine: .*`).FindAllString(string(page), -1), processes: make([]*process, 3*len(locations))}
	if len(p.sections) != 4 {
		t.Fatalf("the manual has the sections %q", p.sections)
	}
	p.launch(p.all()...)
	p.sections[0] = p.sections[3]
	return p
}

func (p *machinePlanet) all() (machines []int) {
	for i := range p.processes {
		machines = append(machines, i)
	}
	return machines
}

// address returns where machine i listens. The kind selects the listener for clients (0), other locations (1) or other machines (2).
func (p *machinePlanet) address(i, kind int) string {
	return fmt.Sprintf("127.0.0.1:%d", []int{p.port, p.internalPort, p.internalPort + len(p.processes)}[kind]+i)
}

func (p *machinePlanet) launch(machines ...int) {
	p.t.Helper()
	for _, i := range machines {
		first, planet := i/3*3, "create: true}\nroot-key: "+apiKey
		if first > 0 {
			planet = fmt.Sprintf("join: [%q]}", p.address(0, 1))
		}
		hosts := strings.NewReplacer("HOST_A:8600", p.address(first, 2), "HOST_B:8600", p.address(first+1, 2), "HOST_C:8600", p.address(first+2, 2))
		text := fmt.Sprintf("location: {name: %s}\ndata: data%d\nhttp: {listen: %q}\nmesh: {listen: %q, key: a-key-for-all-of-them, %s\n%s\n",
			p.locations[i/3], i, p.address(i, 0), p.address(i, 1), planet, hosts.Replace(p.sections[i%3]))
		file := filepath.Join(p.folder, fmt.Sprintf("%d.yaml", i))
		must(p.t, os.WriteFile(file, []byte(text), 0o600))
		p.processes[i] = startBinary(p.t, p.binary, p.folder, p.environment, "serve", "--config", file)
	}
	for _, i := range machines {
		p.processes[i].waitReady()
	}
}

func (p *machinePlanet) kill(machines ...int) {
	for _, i := range machines {
		p.processes[i].kill()
	}
}

// client returns a client that tries machine i first and then the other machines of its location, as with a DNS name for all of them.
func (p *machinePlanet) client(i int) *client.Client {
	dial := func(context.Context, string, string) (conn net.Conn, err error) {
		for next := 0; conn == nil && next < 3; next++ {
			conn, err = net.Dial("tcp", p.address(i/3*3+(i+next)%3, 0))
		}
		return conn, err
	}
	c, err := client.New(client.Config{URL: url(p.port + i), APIKey: apiKey, Fabric: p.fabric, Retries: 30, Deadline: time.Minute,
		HTTP: &http.Client{Transport: &http.Transport{DialContext: dial}}})
	must(p.t, err)
	p.t.Cleanup(c.CloseIdle)
	return c
}

// useFabric creates a fabric at all locations, for the clients that are made afterwards.
func (p *machinePlanet) useFabric(name string) {
	must(p.t, p.client(0).CreateFabric(p.t.Context(), name))
	p.fabric = name
	for location := range p.locations {
		c := p.client(3 * location)
		until(p.t, "all locations have joined the fabric", func() string {
			m, err := c.Mesh(p.t.Context())
			return describeMismatch([]int{len(m.Locations), len(m.Joining)}, []int{len(p.locations), 0}, err)
		})
	}
}

func (p *machinePlanet) moveFabric(i int) {
	machines := client.Machines{Client: p.client(i)}
	until(p.t, fmt.Sprint("the fabric moves to machine ", i), func() string {
		return describeMismatch(nil, nil, machines.Move(p.t.Context(), client.FabricMove{Fabric: p.fabric}, string(rune('a'+i%3))))
	})
}

var takeoverLogLine = regexp.MustCompile(`time=(\S+) level=INFO msg="this machine owns the location"`)

// owner returns the leader of a location: the machine that most recently logged a takeover.
func (p *machinePlanet) owner(location int) (owner int) {
	latest := ""
	for i := 3 * location; i < 3*location+3; i++ {
		for _, line := range takeoverLogLine.FindAllStringSubmatch(p.processes[i].text(), -1) {
			if line[1] > latest {
				owner, latest = i, line[1]
			}
		}
	}
	return owner
}
