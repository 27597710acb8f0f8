package http_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/metering"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// A site is the set of static files that a fabric serves.
const (
	siteRoot     = "/_site/demo/_system/"
	shopSiteRoot = "/_site/demo/shop/"
	siteBody     = `{"files":{"index.html":"aGk=","app.js":""}}`
)

// browse sends a request without credentials from this machine.
func browse(s *Server, method, address, body string, header ...string) *httptest.ResponseRecorder {
	hr, reply := httptest.NewRequest(method, "http://"+address, strings.NewReader(body)), httptest.NewRecorder()
	hr.RemoteAddr = "127.0.0.1:1"
	for i := 0; i < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	s.ServeHTTP(reply, hr)
	return reply
}

func TestSiteRepliesAreSandboxed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		expect := func(status int, method, path string, header ...string) {
			t.Helper()
			got := browse(w.server, method, "localhost"+path, "", header...)
			policy := got.Header().Get("Content-Security-Policy")
			if got.Code != status || !strings.HasPrefix(policy, "sandbox ") || strings.Contains(policy, "same-origin") || got.Header().Get(sessionHeader) != "" {
				t.Errorf("%s %s: %d %v %s", method, path, got.Code, got.Header(), got.Body)
			}
		}
		expect(404, "GET", siteRoot)
		w.good(200, "PUT", base+"/site", siteBody)
		for _, body := range []string{`{}`, `{"files":{"a":1}}`, `{"files":{"a":"?"}}`, `{"files":{"../a":""}}`, `{"files":{},"spa":true}`} {
			w.good(400, "PUT", base+"/site", body)
		}
		if list := field(t, w.good(200, "GET", base+"/site", ""), "result"); list.Len() != 2 {
			t.Errorf("files: %s", list)
		}
		expect(200, "GET", siteRoot)
		expect(304, "GET", siteRoot, "If-None-Match", "*")
		expect(405, "POST", siteRoot)
		expect(403, "GET", siteRoot+"app.js", "Service-Worker", "script")
		for _, path := range []string{"/_site/", "/_site/other/_system/", "/_site/demo/other/", siteRoot + "../../../_api/version"} {
			expect(404, "GET", path)
		}
		w.server.Service().MeasureTenants()
		w.most.Store(&api.TenantLimits{StoredBytes: 1}) // sets the limits of every tenant
		w.bad(429, 30046, "PUT", base+"/site", siteBody)
		w.good(200, "DELETE", base+"/site", "")
		expect(404, "GET", siteRoot)
	})
}

func TestSiteHostServesOnlyItsFiles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, siteDomain("sites.example"))
		w.good(200, "PUT", base+"/site", siteBody)
		for address, status := range map[string]int{"_system.sites.example/": 200, "_system--demo.SITES.example:8400/app.js": 200, "_system--other.sites.example/": 404,
			"_system.sites.example/_api/version": 404, "other.sites.example" + siteRoot: 404, "a._system.sites.example/": 421, "sites.example/": 421} {
			if got := browse(w.server, "GET", address, ""); got.Code != status || got.Header().Get("Content-Security-Policy") != "" {
				t.Errorf("%s: %d %v", address, got.Code, got.Header())
			}
		}
	})
}

func TestSiteIsMeteredOnEveryMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t, siteDomain("sites.example"))
		meter, _ := w.gateway(owner).Service().Accounting()
		sent := func() (bytes uint64) {
			meter.Each(func(t *metering.Tenant) { bytes += t.Used().Out })
			return bytes
		}
		w.moveFabric(followerB, true)
		w.good(200, "PUT", base+"/site", siteBody)
		for _, name := range allMachines {
			if got := browse(w.gateway(name), "GET", "shop.sites.example/", ""); got.Body.String() != "hi" {
				t.Errorf("machine %q, at the site's host: %d %s", name, got.Code, got.Body)
			}
			before := sent()
			if got := browse(w.gateway(name), "GET", "localhost"+shopSiteRoot, ""); got.Body.String() != "hi" || got.Header().Get("Content-Security-Policy") == "" || sent() != before+2 {
				t.Errorf("machine %q: %d %v %s, %d bytes counted", name, got.Code, got.Header(), got.Body, sent()-before)
			}
		}
	})
}

// In development mode, local programs without credentials act as root, but a sandboxed page never does.
func TestSitePageNeedsATicket(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newWorld(t, openToThisMachine, siteDomain("localhost")).server
		const at, emptyPassword = "localhost" + base, "Basic cm9vdDo="
		issued, _ := value.Parse(browse(s, "POST", at+"/ticket", `{"roles":["read"]}`).Body.Bytes(), value.DefaultLimits)
		page := []string{"Origin", "null", "User-Agent", "Mozilla/5.0", "Authorization", "bearer " + field(t, issued, "ticket").Str()}
		if got := browse(s, "GET", at+"/collection", "", page...); got.Code != 200 || got.Header().Get("Vary") != "Authorization, Origin" {
			t.Errorf("with a ticket: %d %v", got.Code, got.Header())
		}
		for _, header := range [][]string{{"Origin", "null"}, {"Sec-Fetch-Site", "cross-site"}, {"Origin", "null", "Authorization", emptyPassword}} {
			if got := browse(s, "GET", at+"/collection", "", header...); got.Code != 401 {
				t.Errorf("%q: %d", header, got.Code)
			}
		}
		const ownOrigin = "_system.localhost/_fabric/_system/_api"
		for authorization, want := range map[string]int{"": 401, emptyPassword: 401, page[5]: 200} {
			for _, address := range []string{at, ownOrigin} {
				if got := browse(s, "GET", address+"/collection", "", "Origin", "http://_system.localhost", "Authorization", authorization); got.Code != want {
					t.Errorf("%s from the site's origin with %q: %d", address, authorization, got.Code)
				}
			}
		}
		if got := browse(s, "GET", ownOrigin+"/collection", "", "Sec-Fetch-Site", "same-origin"); got.Code != 401 {
			t.Errorf("without an Origin: %d", got.Code)
		}
		const batch = "--X\r\nContent-Type: application/x-c8-batchpart\r\n\r\nGET /_api/user HTTP/1.1\r\nAuthorization: " + emptyPassword + "\r\n\r\n\r\n--X--\r\n"
		for want, header := range map[string][]string{"HTTP/1.1 200": nil, "HTTP/1.1 401": page} {
			if got := browse(s, "POST", at+"/batch", batch, header...); !strings.Contains(got.Body.String(), want) {
				t.Errorf("a batch: %s, want %s", got.Body, want)
			}
		}
	})
}

// Anonymous downloads are refused before they use up the tenant's egress quota, so its API requests still work.
func TestSiteDownloadsLeaveEgressQuotaForAPI(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/site", `{"files":{"film":"`+strings.Repeat("AAAA", 200_000)+`"}}`)
		w.most.Store(&api.TenantLimits{EgressPerDay: 200_000})
		if got := browse(w.server, "GET", "localhost"+siteRoot+"film", ""); got.Code != 200 || got.Body.Len() >= 600_000 {
			t.Errorf("a download beyond the limit: %d, %d bytes", got.Code, got.Body.Len())
		}
		w.exhaust("egress-per-day", "GET", siteRoot+"film", "", "Range", "bytes=0-9999")
		w.good(200, "GET", base+"/collection", "")
	})
}

func siteDomain(domain string) option {
	return with(func(c *node.Config) { c.HTTP.SiteDomain = domain })
}
