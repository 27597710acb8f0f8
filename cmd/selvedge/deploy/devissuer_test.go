package deploy

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestIssuerVariable(t *testing.T) {
	t.Parallel()
	dev, production := reply{http.StatusOK, `{"issuer":"local"}`}, refusal(http.StatusNotFound, 404, "route-not-found", "")
	published := func(authority string) string {
		return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"authority":%q}`, authority))
	}
	for _, c := range []struct {
		discovery                   reply
		fallback, environment, want string
	}{
		{dev, ":-real", "", published("local")},
		{dev, "", `"set"`, published(`"set"`)},
		{production, ":-real", "", published("real")},
		{production, "", "", "only under selvedge dev"},
		{refusal(http.StatusBadRequest, 0, "", "broken"), ":-real", "", "asking the location"},
	} {
		manifest := "testUsers: {ann: {}}\r\npublicConfig:\r\n  authority: ${SELVEDGE_ISSUER" + c.fallback + "}\r\n"
		d, err := scriptedLocation{"": {c.discovery}}.prepare(t, manifest, map[string]string{"SELVEDGE_ISSUER": c.environment})
		got := fmt.Sprint(err)
		if err == nil {
			got = string(d.request.Definition)
		}
		if !strings.Contains(got, c.want) || strings.Contains(got, "testUsers") {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestWatcherWarnsAboutIssuersOnce(t *testing.T) {
	t.Parallel()
	d, err := scriptedLocation{"/application/apply": {result(`{"changes":[{}],"done":true}`)}, "/functions": {result(`[]`)},
		"/issuers": {result(`[{"name":"login","warnings":["unsafe"]}]`)}}.prepare(t, "{}", nil)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	w := &Watcher{Dir: d.project.Dir, Target: d.target, out: &lockedWriter{w: &out}, stopRollout: func() {}}
	for range 2 {
		if err := w.apply(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if w.stopRollout(); strings.Count(out.String(), "warning: issuer login: unsafe\n") != 1 {
		t.Errorf("printed: %s", &out)
	}
}

func TestDevEnvCountsOnlyUnderDev(t *testing.T) {
	t.Parallel()
	dev, production := reply{http.StatusOK, `{"issuer":"local"}`}, refusal(http.StatusNotFound, 404, "route-not-found", "")
	for _, c := range []struct {
		discovery                   reply
		variable, environment, want string
	}{
		{dev, "MAIL_URL", "", "value dev:log"},
		{dev, "MAIL_URL", "mine", "value mine"},
		{dev, "SELVEDGE_SITE", "", "/_site/"},
		{production, "MAIL_URL", "", "MAIL_URL is not set"},
		{production, "SELVEDGE_SITE", "", "only under selvedge dev"},
	} {
		manifest := "devEnv: {MAIL_URL: 'dev:log'}\nsecrets:\n  url: {default: 'value ${" + c.variable + "}'}\n"
		d, err := scriptedLocation{"": {c.discovery}}.prepare(t, manifest, map[string]string{c.variable: c.environment})
		got := fmt.Sprint(err)
		if err == nil {
			got = d.request.Secrets["url"] + string(d.request.Definition)
		}
		if !strings.Contains(got, c.want) || strings.Contains(got, "devEnv") {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
