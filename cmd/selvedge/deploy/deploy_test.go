package deploy

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
)

type reply struct {
	status int
	body   string
}

func result(json string) reply { return reply{http.StatusOK, `{"result":` + json + `}`} }

func refusal(status, number int, code, message string) reply {
	return reply{status, fmt.Sprintf(`{"error":true,"code":%d,"errorNum":%d,"errorCode":%q,"errorMessage":%q}`, status, number, code, message)}
}

// scriptedLocation is a fake HTTP transport that returns the listed replies for each path in order, and then repeats the last one.
type scriptedLocation map[string][]reply

func (s scriptedLocation) RoundTrip(r *http.Request) (*http.Response, error) {
	_, path, _ := strings.Cut(r.URL.Path, "/_api")
	next := refusal(http.StatusNotFound, 404, "route-not-found", path)
	if replies := s[path]; len(replies) > 0 {
		next, s[path] = replies[0], replies[min(1, len(replies)-1):]
	}
	w := httptest.NewRecorder()
	w.WriteHeader(next.status)
	_, err := w.WriteString(next.body)
	return w.Result(), err
}

func (s scriptedLocation) prepare(t *testing.T, manifest string, environment map[string]string) (*Deployment, error) {
	t.Helper()
	dir := t.TempDir()
	if err := (project.Files{project.ManifestFile: []byte(manifest)}).Write(dir, false); err != nil {
		t.Fatal(err)
	}
	p, err := project.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(client.Config{URL: "http://127.0.0.1:2", Fabric: "shop", HTTP: &http.Client{Transport: s}})
	if err != nil {
		t.Fatal(err)
	}
	s["/database/current"] = append(s["/database/current"], result(`{}`))
	return Target{Client: c, Getenv: func(name string) string { return environment[name] }, Messages: io.Discard}.Prepare(t.Context(), p, true)
}

func TestApplyWaitsForLockOrJoiningLocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		upgrade := func(lowest uint32) reply {
			err := feature.Require(t.Context(), env.RealClock(), "shop", func() uint32 { return lowest }, feature.Current)
			return refusal(http.StatusConflict, 0, "upgrade-needed", err.Error())
		}
		locked := refusal(http.StatusConflict, 0, "application-locked", "locked")
		step, last := result(`{"changes":[{}],"token":"t"}`), result(`{"changes":[{}],"done":true}`)
		for name, c := range map[string]struct {
			replies []reply
			changes int
			done    bool
		}{
			"for the lock":              {[]reply{locked, locked, last}, 1, true},
			"for a joining location":    {[]reply{step, upgrade(0), last}, 2, true},
			"not forever":               {[]reply{locked}, 0, false},
			"not after losing the lock": {[]reply{step, locked, last}, 1, false},
			"not for an older location": {[]reply{upgrade(feature.Oldest), last}, 0, false},
		} {
			d, err := scriptedLocation{"/application/apply": c.replies}.prepare(t, "{}", nil)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := d.Apply(t.Context()); len(got.Changes) != c.changes || (err == nil) != c.done {
				t.Errorf("%s: %d changes, %v", name, len(got.Changes), err)
			}
		}
	})
}

func TestMissingFabric(t *testing.T) {
	t.Parallel()
	missing := refusal(http.StatusNotFound, client.NumFabricNotFound, "fabric-not-found", "missing")
	older := scriptedLocation{"/database/current": {missing}, "/database": {result(`true`)}}
	if _, err := older.prepare(t, "{}", nil); !IsUnsupported(err) {
		t.Errorf("at an older location: %v", err)
	}
	raced := scriptedLocation{"/database/current": {missing}, "/application": {result(`{}`)},
		"/database": {refusal(http.StatusConflict, client.NumDuplicateName, "fabric-exists", "exists")}}
	if _, err := raced.prepare(t, "{}", nil); err != nil {
		t.Errorf("after another apply created it: %v", err)
	}
}

// A secret whose default contains the location's address is updated when the function's host changes. This counts as a destructive change.
func TestSecretFollowsTheHost(t *testing.T) {
	t.Parallel()
	const manifest = `{functions: {pay: {code: x, hosts: ["${SELVEDGE_HOST}"%s], secrets: [url]}}, secrets: {url: {default: "${SELVEDGE_API}/web/bank"}}}`
	const old, current = "127.0.0.1:1", "127.0.0.1:2"
	function := func(host string) string { return `{"name":"pay","secrets":["url"],"hosts":["` + host + `"]}` }
	for _, c := range []struct {
		before, after, otherHosts, chosen string
		refused, moved                    bool
	}{
		{before: current, after: current},
		{before: old, after: current, moved: true},
		{before: old, after: old}, // the apply stopped before the function
		{before: old, after: current, chosen: current},
		{before: old, otherHosts: ", bank.test", refused: true},
	} {
		location := scriptedLocation{"/functions": {result("[" + function(c.before) + "]")}, "/functions/pay": {result(function(c.after))},
			"/application/apply": {result(`{"done":true}`)}, "/secrets/url": {result(`{}`)}}
		var got client.ApplyResult
		d, err := location.prepare(t, fmt.Sprintf(manifest, c.otherHosts), map[string]string{project.HostVariable: c.chosen})
		if err == nil {
			if _, err := d.Apply(t.Context()); c.moved && !errors.Is(err, ErrDestructive) {
				t.Errorf("%+v: without permission: %v", c, err)
			}
			d.target.AllowDestructive = true
			got, err = d.Apply(t.Context())
		}
		if (err != nil) != c.refused || (len(got.Changes) > 0) != c.moved {
			t.Errorf("%+v: %v, %v", c, got.Changes, err)
		}
	}
}
