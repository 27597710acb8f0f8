package docs_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestBackupPage runs the commands of the page about backups at a location with the first of the files of the page about a mesh.
func TestBackupPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 4)
	s.env = append(s.env, "SELVEDGE_API_KEY="+apiKey)
	s.config(t, blocks(t, "operate/mesh.md")[0])
	s.serve(t, strings.Fields("selvedge serve --config fra.yaml"))
	for _, b := range blocks(t, "operate/mesh.md") {
		if b.kind == "sh" { // it sets the edition
			s.script(t, b)
		}
	}
	s.script(t, block{kind: "sh", text: "selvedge collection create articles\nselvedge put articles/lamp '{\"name\": \"Lamp\"}'\n" +
		"selvedge collection create copies\n"})
	for _, b := range blocks(t, "operate/backup.md") {
		switch kind, _, _ := strings.Cut(b.kind, " "); {
		case kind == "yaml":
			s.config(t, b)
		case b.kind == "sh server":
			s.serve(t, strings.Fields(b.text))
		case kind == "sh":
			// What is served by another location has its port two further on, as the file says.
			s.script(t, block{kind: b.kind, line: b.line, text: strings.ReplaceAll(b.text, "127.0.0.1:8401", "127.0.0.1:8402")})
		}
	}
	s.enough(t, 9, 6)
}

// TestEncryptionPage runs the commands of that page at a location with the first of the files of the page about a mesh and the setting
// that the page shows.
func TestEncryptionPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 2)
	config := blocks(t, "operate/mesh.md")[0]
	served := false
	for _, b := range blocks(t, "operate/encryption.md") {
		switch kind, _, _ := strings.Cut(b.kind, " "); {
		case kind == "yaml":
			config.text += "\n" + b.text
			s.config(t, config)
			s.serve(t, strings.Fields("selvedge serve --config fra.yaml"))
			served = true
		case kind == "sh":
			s.script(t, b)
		}
	}
	if s.commands < 2 || !served {
		t.Errorf("the page has %d commands, and a setting: %v", s.commands, served)
	}
}

// TestCommandLine runs the commands of that guide, with a home of its own.
func TestCommandLine(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 3)
	s.env = slices.DeleteFunc(s.env, func(setting string) bool { return strings.HasPrefix(setting, "SELVEDGE_") })
	s.env = append(s.env, "HOME="+s.folder, "XDG_CONFIG_HOME="+filepath.Join(s.folder, "config"))
	for _, b := range blocks(t, "clients/command-line.md") {
		switch b.kind {
		case "sh server":
			s.serve(t, strings.Fields(b.text))
		case "sh":
			s.script(t, b)
		}
	}
	s.enough(t, 25, 18)
}

// TestTroubleshooting runs the commands of that page and of the ones about security and limits, and those about plans.
func TestTroubleshooting(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 3)
	s.env = append(s.env, "SELVEDGE_API_KEY="+apiKey)
	s.serve(t, strings.Fields("selvedge dev --edition 2 --locations 2 --api-key "+apiKey))
	for _, b := range append(blocks(t, "operate/troubleshooting.md"), blocks(t, "operate/security.md")...) {
		s.script(t, b)
	}
	s.enough(t, 2, 2)
	r := startReader(t)
	for _, b := range append(blocks(t, "operate/limits.md"), blocks(t, "reference/quotas.md")...) {
		r.example(t, b, "")
	}
	for _, b := range blocks(t, "operate/tenants.md") {
		if b.kind == "sh" {
			s.script(t, b)
		}
	}
}

// TestLinksPage runs the commands and requests of that page on a planet with three locations.
func TestLinksPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 3)
	s.env = append(s.env, "SELVEDGE_API_KEY="+apiKey)
	s.serve(t, strings.Fields("selvedge dev --edition 2 --locations fra,syd,tok --api-key "+apiKey))
	r := &reader{urls: map[string]string{"fra": fmt.Sprintf("http://127.0.0.1:%d", s.port)}, kept: map[string]string{}}
	defer r.http.CloseIdleConnections()
	requests := 0
	for _, b := range blocks(t, "operate/links.md") {
		switch b.kind {
		case "sh":
			s.script(t, b)
		case "http":
			requests++
			r.example(t, b, "")
		}
	}
	if s.commands < 5 || requests < 1 {
		t.Errorf("the page has %d commands and %d requests: has its form changed?", s.commands, requests)
	}
}

// TestPlacementPage runs the commands of that page on its files, without any location.
func TestPlacementPage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newStory(t, 1)
	files := 0
	for _, b := range blocks(t, "operate/placement.md") {
		switch kind, _, _ := strings.Cut(b.kind, " "); kind {
		case "csv":
			files++
			s.config(t, b)
		case "sh":
			s.script(t, b)
		}
	}
	if s.enough(t, 3, 6); files < 2 {
		t.Errorf("the page has %d files", files)
	}
}

// TestMonitoringFiles reads the files of that page, and the alert rules.
func TestMonitoringFiles(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	files := append(blocks(t, "operate/monitoring.md"), blocks(t, "reference/alert-rules.md")...)
	if len(files) < 2 {
		t.Errorf("the page has %d files", len(files))
	}
	for _, b := range files {
		if m, err := yaml.Parser().Unmarshal([]byte(b.text)); err != nil || len(m) == 0 {
			t.Errorf("%s: %v", b.kind, err)
		}
	}
}

// TestDashboard compares the dashboard with the page about metrics: each metric that it asks for is there, with the labels and
// values that it selects.
func TestDashboard(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	rows := map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\|.*$").FindAllStringSubmatch(read(t, metricsPage), -1) {
		rows[m[1]] = m[0]
	}
	text := read(t, "operate/grafana.json")
	var dashboard struct {
		Panels []struct {
			ID      int
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`selvedge_[a-z_]+`).FindAllString(text, -1) {
		if rows[name] == "" {
			t.Errorf("there is no metric %s", name)
		}
	}
	selector := regexp.MustCompile(`(selvedge_[a-z_]+)\{([^}]*)\}`)
	condition := regexp.MustCompile(`([a-z]+)(=~|!=|=)"([^"]*)"`)
	ids, selected := map[int]bool{}, 0
	for _, p := range dashboard.Panels {
		if ids[p.ID] {
			t.Errorf("%s: its id is another panel's too", p.Title)
		}
		ids[p.ID] = true
		for _, target := range p.Targets {
			for _, m := range selector.FindAllStringSubmatch(target.Expr, -1) {
				for _, c := range condition.FindAllStringSubmatch(m[2], -1) {
					selected++
					label, value := c[1], c[3]
					if label != "instance" && !strings.Contains(rows[m[1]], "`"+label+"`") {
						t.Errorf("%s: %s has no label %s", p.Title, m[1], label)
					}
					if c[2] != "=~" && !strings.Contains(rows[m[1]], "`"+value+"`") {
						t.Errorf("%s: %s never has %s %q", p.Title, m[1], label, value)
					}
				}
			}
		}
	}
	if len(ids) < 10 || selected < 20 {
		t.Errorf("%d panels with %d conditions: has the form of the file changed?", len(ids), selected)
	}
}
