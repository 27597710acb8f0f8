package docs_test

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// growingApplication is the application that pages declare piece by piece: its objects by section and name, and its secrets.
type growingApplication struct {
	sections map[string]map[string]any
	code     map[string]string
	secrets  map[string]string
	changed  bool
}

var functionFile = regexp.MustCompile(`^// functions/(\w+)\.js\n`)

// add takes in the file of a function, or a part of selvedge.yaml.
func (a *growingApplication) add(t *testing.T, b block) {
	t.Helper()
	a.changed = true
	if file := functionFile.FindStringSubmatch(b.text); file != nil {
		a.code[file[1]] = b.text
		return
	}
	var part struct {
		Secrets  []string
		Sections map[string]map[string]any `yaml:",inline"`
	}
	if err := yaml.Unmarshal([]byte(b.text), &part); err != nil {
		t.Fatalf("line %d is neither a function nor a part of selvedge.yaml: %v", b.line, err)
	}
	for _, name := range part.Secrets {
		a.secrets[name] = "the value of " + name
	}
	for section, objects := range part.Sections {
		if a.sections[section] == nil {
			a.sections[section] = map[string]any{}
		}
		maps.Copy(a.sections[section], objects)
	}
}

func (a *growingApplication) definition() map[string]any {
	for name, code := range a.code {
		if a.sections["functions"][name] == nil {
			a.sections["functions"][name] = map[string]any{}
		}
		a.sections["functions"][name].(map[string]any)["code"] = code
	}
	secrets := []string{}
	for name := range a.secrets {
		secrets = append(secrets, name)
	}
	definition := map[string]any{"secrets": secrets}
	for section, objects := range a.sections {
		definition[section] = objects
	}
	return definition
}

// apply deploys what has been added, as `selvedge apply` would.
func (a *growingApplication) apply(t *testing.T, r *reader) {
	t.Helper()
	if !a.changed {
		return
	}
	a.changed = false
	definition, err := json.Marshal(a.definition())
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{URL: r.urls["fra"], APIKey: apiKey})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		_, err := client.Application{Client: c}.Apply(ctx, client.ApplyRequest{Definition: definition, Secrets: a.secrets})
		if err == nil {
			r.last = "fra"
			return
		}
		// A planet that has just started refuses an apply until its locations have met.
		if client.StatusOf(err) != http.StatusServiceUnavailable || ctx.Err() != nil {
			t.Fatal(err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// TestFunctionPages applies the functions and declarations of that section in reading order, and sends its requests.
func TestFunctionPages(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	r, requests := startReader(t), 0
	a := &growingApplication{sections: map[string]map[string]any{"functions": {}}, code: map[string]string{}, secrets: map[string]string{}}
	for page := range strings.FieldsSeq("README functions timers triggers http-handlers requests actions deciding") {
		passed := t.Run(page, func(t *testing.T) {
			for _, b := range blocks(t, "functions/"+page+".md") {
				switch kind, location, _ := strings.Cut(b.kind, " "); kind {
				case "js", "yaml":
					a.add(t, b)
				case "http":
					requests++
					a.apply(t, r)
					r.example(t, b, location)
				}
			}
			a.apply(t, r)
		})
		if !passed {
			return // the next pages build on this one
		}
	}
	if requests < 14 || len(a.code) < 12 {
		t.Errorf("the pages have %d requests and %d functions: has their form changed?", requests, len(a.code))
	}
}
