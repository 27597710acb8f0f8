package lint

import (
	"slices"
	"strings"
	"testing"
)

func TestGatewaysDoNotSkipAuthorisation(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]bool{"gateway/mqtt/x.go": true, "gateway/mqtt/x_test.go": false, "bench/x.go": false} {
		for _, name := range []string{"Begin", "Access", "RunAs", "Compute.Log"} {
			found := lintSource(t, path, "package x\nfunc f(s service) { s."+name+"() }")
			if got := slices.ContainsFunc(found, func(f Finding) bool { return strings.Contains(f.Text, "Service.Do") }); got != want {
				t.Errorf("%s in %s: reported %v, want %v", name, path, got, want)
			}
		}
	}
}

func TestRoutingAndProtocolsStayApart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		path, target string
		refused      bool
	}{
		{"gateway/mqtt/x.go", Module + "/api/machineroute", true},
		{"gateway/http/x.go", Module + "/api/locationroute", true},
		{"gateway/http/x_test.go", Module + "/api/locationroute", false},
		{"gateway/http/peer/x.go", Module + "/api/locationroute", false},
		{"dispatch/x.go", "net/http", true},
		{"dispatch/command/x.go", "net/http/httputil", true},
		{"dispatch/dispatchtest/x.go", "net/http", false},
		{"api/machineroute/x.go", "net/http", true},
		{"node/machine/x.go", Module + "/gateway/http", true},
		{"node/machine/x.go", Module + "/gateway/http/peer", true},
		{"node/machine/x.go", Module + "/gateway/mqtt", true},
		{"node/machine/x.go", Module + "/gateway/listen", false},
	} {
		found := lintSource(t, c.path, "package x\nimport _ \""+c.target+"\"")
		if got := slices.ContainsFunc(found, func(f Finding) bool { return strings.HasPrefix(f.Text, "imports "+c.target+";") }); got != c.refused {
			t.Errorf("%s in %s: refused %v, want %v", c.target, c.path, got, c.refused)
		}
	}
}
