package apptest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/internal/testport"
)

var tappedLocations = []string{"fra", "lon", "nyc"}

// tappedPlanet is a cluster with one process per location. Tests can search everything that the locations store, log and send to each other.
type tappedPlanet struct {
	t      *testing.T
	names  []string
	folder string // has LOCATION/data, LOCATION/log and LOCATION/backup
	port   int    // client port of the first location
	prefix string // selects a fabric other than _system for requests
	tap    *meshTap
	runs   map[string][]*process // the processes of each location; the last is the current one
}

const tappedConfig = `location: {name: %[1]s, latitude: 50, longitude: %[2]d}
data: ./%[1]s/data
log: {level: debug}
limits: {query: {slow: 1ms}}
http: {listen: "127.0.0.1:%[3]d"}
mesh:
  listen: 127.0.0.1:%[4]d
  advertise: %[5]s
  tls: {ca: authorities.pem, cert: %[1]s.pem, key: %[1]s.pem}
  %[6]s
`

func startTappedPlanet(t *testing.T) *tappedPlanet { return startTappedLocations(t, tappedLocations) }

// startTappedLocations puts the locations 700 km apart, except that those of area lie beside the first.
func startTappedLocations(t *testing.T, names []string, area ...string) *tappedPlanet {
	p := &tappedPlanet{t: t, names: names, folder: t.TempDir(), port: testport.Take(t, 2*len(names)), runs: map[string][]*process{}}
	p.tap = newMeshTap(t, p.folder, names)
	membership := "create: true\nroot-key: " + apiKey
	for i, name := range names {
		meshPort := p.port + len(names) + i
		address := p.tap.listen(name, meshPort)
		longitude := -10 * i
		if slices.Contains(area, name) {
			longitude = -i
		}
		config := fmt.Sprintf(tappedConfig, name, longitude, p.port+i, meshPort, address, membership)
		must(t, os.WriteFile(filepath.Join(p.folder, name+".yaml"), []byte(config), 0o600))
		must(t, os.Mkdir(filepath.Join(p.folder, name), 0o700))
		p.launch(name)
		if i == 0 {
			membership = fmt.Sprintf("join: [%q]", address)
		}
	}
	return p
}

// launch starts a location, with its temporary files in the folder that search covers.
func (p *tappedPlanet) launch(location string) {
	run := start(p.t, p.folder, []string{"TMPDIR=" + filepath.Join(p.folder, location)}, "serve", "--config", location+".yaml")
	p.runs[location] = append(p.runs[location], run)
	run.waitReady()
}

// crash ends a location with SIGKILL and starts it again.
func (p *tappedPlanet) crash(location string) {
	runs := p.runs[location]
	runs[len(runs)-1].kill()
	p.launch(location)
}

func (p *tappedPlanet) rest(location string) restClient {
	return restClient{port: p.port + slices.Index(p.names, location), prefix: p.prefix}
}

// send makes a request of the form "METHOD PATH BODY".
func (p *tappedPlanet) send(location, request string, headers ...string) restReply {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	return p.rest(location).with(headers...).send(method, path, body)
}

// expect repeats a request while the location answers 503, as it may while links come up, and checks the status.
func (p *tappedPlanet) expect(status int, location, request string, headers ...string) (reply restReply) {
	p.t.Helper()
	eventually(func() bool {
		reply = p.send(location, request, headers...)
		return reply.status != 503 && reply.status != 0
	})
	if reply.status != status {
		p.t.Errorf("%.200s at %s: %v, want %d", request, location, reply, status)
	}
	return reply
}

// await repeats a request until its reply contains a text.
func (p *tappedPlanet) await(text, location, request string, headers ...string) (reply restReply) {
	p.t.Helper()
	until(p.t, fmt.Sprintf("%s at %s returns %s", request, location, text), func() string {
		if reply = p.send(location, request, headers...); !strings.Contains(reply.body, text) {
			return reply.String()
		}
		return ""
	})
	return reply
}

// saveLog writes the output of all runs of a location into its folder.
func (p *tappedPlanet) saveLog(location string) {
	var log []byte
	for _, run := range p.runs[location] {
		log = append(log, run.text()...)
	}
	must(p.t, os.WriteFile(filepath.Join(p.folder, location, "log"), log, 0o600))
}

// backUp replaces the backup of a location.
func (p *tappedPlanet) backUp(location string) {
	p.t.Helper()
	folder := filepath.Join(p.folder, location, "backup")
	must(p.t, os.RemoveAll(folder))
	if code, out := command(p.t, p.folder, nil, "backup", folder, "--url", url(p.rest(location).port), "--api-key", apiKey); code != 0 {
		p.t.Fatalf("backup of %s: %s", location, out)
	}
}

// search looks in "data", "log" or "backup" of a location, or with "" in all its files.
func (p *tappedPlanet) search(location, part string, texts ...string) []canary.Match {
	p.t.Helper()
	p.saveLog(location)
	matches, err := canary.Search(filepath.Join(p.folder, location, part), texts...)
	must(p.t, err)
	return matches
}

// wantPresent waits until search finds each text.
func (p *tappedPlanet) wantPresent(location, part string, texts ...string) {
	p.t.Helper()
	until(p.t, "the search in the "+part+" of "+location, func() string {
		matches := p.search(location, part, texts...)
		for _, text := range texts {
			if !slices.ContainsFunc(matches, func(m canary.Match) bool { return m.Canary == text }) {
				return "without " + text
			}
		}
		return ""
	})
}

func (p *tappedPlanet) wantAbsent(location, part string, texts ...string) {
	p.t.Helper()
	for _, m := range p.search(location, part, texts...) {
		p.t.Errorf("%s contains %s", m.File, m.Canary)
	}
}

func (p *tappedPlanet) wantInTraffic(location string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		if p.tap.find(location, text) == "" {
			p.t.Errorf("the search in the traffic of %s does not find %s", location, text)
		}
	}
}

func (p *tappedPlanet) wantNotInTraffic(location string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		if found := p.tap.find(location, text); found != "" {
			p.t.Errorf("the traffic of %s contains %s: %q", location, text, found)
		}
	}
}
