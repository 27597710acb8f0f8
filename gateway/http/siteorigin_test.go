package http_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const mountedHandler = `export default { fetch(request) {
  const url = new URL(request.url)
  return new Response([request.method, url.pathname, request.headers.get('cookie'), request.headers.get('authorization')].join('|'),
    {status: url.searchParams.has('location') ? 302 : 200, headers: url.searchParams})
} }`

func TestMountedHandlerOnEveryMachine(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t, siteDomain("localhost"))
		w.deploy("app", mountedHandler, `,"public":true`)
		w.good(200, "PUT", base+"/site", `{"files":{},"handlers":{"/":"app"}}`)
		w.moveFabric(followerB, true)
		credentials := []string{"Cookie", "a=b", "Authorization", "Basic YTpi", peer.HandlerHeader, "other"}
		for _, name := range allMachines {
			for _, method := range []string{"GET", "POST", "OPTIONS"} {
				got := browse(w.gateway(name), method, "shop.localhost/console/a%2Fb?set-cookie=a&set-cookie=b&cache-control=public", "", credentials...)
				if h := got.Header(); got.Body.String() != method+"|/console/a%2Fb|a=b|Basic YTpi" || len(h["Set-Cookie"]) != 2 || h.Get("Cache-Control") != "private, no-cache" ||
					h.Get("Content-Security-Policy")+h.Get("Access-Control-Allow-Origin") != "" {
					t.Errorf("machine %q: %v %s", name, h, got.Body)
				}
			}
			for _, address := range []string{"localhost" + shopSiteRoot + "x", "shop.localhost/_fabric/shop/_api/web/app/x"} {
				if got := browse(w.gateway(name), "GET", address, "", credentials...); got.Body.String() != "GET|/x||" || !strings.HasPrefix(got.Header().Get("Content-Security-Policy"), "sandbox") {
					t.Errorf("machine %q, %s: %v %s", name, address, got.Header(), got.Body)
				}
			}
		}
		if got := browse(w.server, "POST", "shop.localhost/", "", "Cookie", "a=b", "Sec-Fetch-Site", "same-site"); got.Body.String() != "POST|/||" {
			t.Errorf("from another tenant's site: %s", got.Body)
		}
	})
}

func TestDelegateThatLacksTheSiteDomainRefusesIt(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t, siteDomain("localhost"), only(followerB, siteDomain("")))
		w.deploy("app", mountedHandler, `,"public":true`)
		w.good(200, "PUT", base+"/site", `{"files":{},"handlers":{"/":"app"}}`)
		w.moveFabric(followerB, true)
		if got := browse(w.server, "GET", "shop.localhost/_api/collection", ""); got.Code != 421 {
			t.Errorf("a machine that does not know the site's host: %d %s", got.Code, got.Body)
		}
	})
}

func TestRedirectsAreRelativeToTheHandler(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.deploy("app", mountedHandler, `,"public":true`)
		w.good(200, "PUT", base+"/site", `{"files":{},"handlers":{"/api":"app"}}`)
		const own = base + "/web/app"
		for _, c := range [][3]string{{own, "/in", own + "/in"}, {own + "/a%2Fb/", "/", own + "/"}, {own + "/", "http://localhost/in", "http://localhost" + own + "/in"},
			{own, own + "/in", own + "/in"}, {own, "in", "in"}, {own, "//example.org/", "//example.org/"}, {siteRoot + "api/out", "/", siteRoot}} {
			if got := browse(w.server, "GET", "localhost"+c[0]+"?location="+url.QueryEscape(c[1]), "").Header().Get("Location"); got != c[2] {
				t.Errorf("%q: got %s", c, got)
			}
		}
		if got := browse(w.server, "GET", "localhost"+own+"?location=/in", "", "X-Forwarded-For", "192.0.2.1").Header().Get("Location"); got != "/in" {
			t.Errorf("behind a proxy: %s", got)
		}
	})
}
