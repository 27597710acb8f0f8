package deploy

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

func TestFallbackToWholeBundles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	files := project.Files{project.ManifestFile: []byte("{}"), "functions/f.js": []byte("export { a } from 'a'"), "node_modules/a/index.js": []byte("export const a = 'of npm'")}
	files["functions/g.js"] = files["functions/f.js"]
	if err := files.Write(dir, false); err != nil {
		t.Fatal(err)
	}
	p, err := project.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	for refusal, want := range map[string]bool{`functions.f.modules: unknown member "modules"; want one of code`: true,
		"a location runs a version without shared modules": true, "SyntaxError": false} {
		d, err := Target{Getenv: func(string) string { return "" }, Messages: io.Discard}.resolve(t.Context(), p, "demo")
		if err != nil {
			t.Fatal(err)
		}
		first, second := d.fallBackToWholeBundles(&client.Error{Message: refusal}), d.fallBackToWholeBundles(&client.Error{Message: refusal})
		if text := string(d.request.Definition); first != want || second || strings.Contains(text, `"modules"`) == want || !strings.Contains(text, "of npm") {
			t.Errorf("%s: %v, %v, %s", refusal, first, second, text)
		}
	}
	ofF := func(reason, message string) []client.ApplicationProblem {
		return []client.ApplicationProblem{{Path: []string{"functions", "f"}, Reason: reason, Message: message}}
	}
	for _, c := range []struct {
		refusal  error
		problems []client.ApplicationProblem
		want     int
	}{
		{nil, ofF(reasonModuleFailed, "any text"), 2},
		{nil, ofF("", "thrown, while loading the shared modules"), 2},
		{nil, ofF(reasonModuleLimit, "any text"), 0},
		{&client.Error{Reason: reasonModuleLimit, Message: "any text"}, nil, 0},
		{&client.Error{Status: http.StatusRequestEntityTooLarge}, nil, 0},
	} {
		d, err := Target{Getenv: func(string) string { return "" }, Messages: io.Discard}.resolve(t.Context(), p, "demo")
		if err != nil || !d.fallBackToWholeBundles(c.refusal, c.problems...) || strings.Count(string(d.request.Definition), `"modules"`) != c.want {
			t.Errorf("%+v: %+v, %v", c, d, err)
		}
	}
	if rollback := new(Deployment); rollback.fallBackToWholeBundles(errors.New("refused")) {
		t.Error("a rollback has no project to bundle")
	}
}

func TestLongCheckIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		d := Deployment{target: Target{Messages: &out}, request: client.ApplyRequest{Definition: make([]byte, largeDefinitionBytes)}}
		stop := d.reportChecking(t.Context())
		sleep(t.Context(), 2*progressDelay)
		if stop(); out.String() != "waiting for the location: 2 s so far\n" {
			t.Error(out.String())
		}
	})
}
