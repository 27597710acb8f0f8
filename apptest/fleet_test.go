package apptest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestFleet runs the guide about a fleet: vehicles publish to ten locations while a link is cut and the cluster is killed.
// Afterwards every location must have the alerts that the vehicles counted, and a live query must show their positions.
// SELVEDGE_FLEET sets the arguments of the program. The default is 40 vehicles with 25 positions each; the guide uses 1000 and
// 120.
func TestFleet(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := &story{t: t, folder: t.TempDir(), port: testport.Take(t, 10)}
	s.env = []string{"PATH=" + filepath.Dir(built) + ":" + os.Getenv("PATH"), "SELVEDGE_URL=" + url(s.port), "SELVEDGE_API_KEY=" + apiKey}
	arguments, timeout := os.Getenv("SELVEDGE_FLEET"), 10*time.Minute
	if arguments == "" {
		arguments, timeout = "40 25 200ms", patience
	}
	var vehicles *process
	var view *fleetMap
	totals := ""
	for _, b := range blocks(t, "../docs/pipelines/fleet.md", "") {
		switch b.kind {
		case "sh server":
			s.serve(strings.TrimSpace(b.text))
		case "sh":
			s.script(b.text)
		case "sql":
			must(t, os.WriteFile(filepath.Join(s.folder, "fleet.sql"), []byte(b.text), 0o600))
		case "go":
			c := exec.Command(buildProgram(t, s.folder, "fleet", s.moved(b.text)), strings.Fields(arguments)...)
			c.Env = append(os.Environ(), "SELVEDGE_API_KEY="+apiKey)
			vehicles = startCommand(t, c)
		case "c8ql":
			if view == nil {
				view = followFleetMap(t, s.port+1, b.text)
				untilWithin(t, timeout, "the vehicles are on the map", func() string { return view.countMismatch(strings.Fields(arguments)[0]) })
			}
			totals = b.text
		}
	}
	select {
	case <-vehicles.exited:
	case <-time.After(timeout):
		t.Fatal("the vehicles do not arrive")
	}
	lines := strings.Split(strings.TrimSpace(vehicles.text()), "\n")
	var want map[string]int
	must(t, json.Unmarshal([]byte(lines[len(lines)-1]), &want))
	for i := range 10 {
		untilWithin(t, timeout, fmt.Sprint("the totals at location ", i), func() string {
			var got []map[string]int
			err := at(t, s.port+i).QueryAll(t.Context(), client.Query{Text: totals}, &got)
			if err != nil || len(got) != 1 || len(want) < 3 || !maps.Equal(got[0], want) {
				p, _ := at(t, s.port+i).Pipeline(t.Context(), "fleet")
				return fmt.Sprintf("%v, want %v, %v; %+v", got, want, err, p)
			}
			return ""
		})
	}
	until(t, "the map matches the documents", func() string {
		var now []json.RawMessage
		must(t, at(t, s.port).QueryAll(t.Context(), client.Query{Text: view.query}, &now))
		if text := joinSorted(now); text != view.currentRows() {
			return fmt.Sprintf("%s, want %s", view.currentRows(), text)
		}
		return ""
	})
}

// fleetMap holds the latest result of the guide's live query.
type fleetMap struct {
	query string
	mu    sync.Mutex
	rows  []json.RawMessage // guarded by mu
}

// followFleetMap runs a live query until the test ends.
func followFleetMap(t *testing.T, port int, query string) *fleetMap {
	m := &fleetMap{query: query}
	live := at(t, port).Live(client.Query{Text: query}, 0)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	t.Cleanup(func() { stop(); <-ended })
	go func() {
		defer close(ended)
		for {
			rows, err := live.Next(ctx)
			if ctx.Err() != nil {
				_ = live.Close()
				return
			}
			if err != nil {
				t.Errorf("the live query: %v", err)
				return
			}
			m.mu.Lock()
			m.rows = slices.Clone(rows)
			m.mu.Unlock()
		}
	}()
	return m
}

func (m *fleetMap) currentRows() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return joinSorted(m.rows)
}

func (m *fleetMap) countMismatch(vehicles string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.rows); fmt.Sprint(n) != vehicles {
		return fmt.Sprintf("%d of %s", n, vehicles)
	}
	return ""
}

func joinSorted(rows []json.RawMessage) string {
	var list []string
	for _, r := range rows {
		list = append(list, string(r))
	}
	slices.Sort(list)
	return strings.Join(list, "\n")
}
