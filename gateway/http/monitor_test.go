package http_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const monitoringKey = `{"keyid":"watch","roles":["system:monitor"]}`

func TestMonitoringKeyOnlyReadsMetrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		key := field(t, w.good(201, "POST", base+"/key", monitoringKey), "key").Str()
		token := field(t, w.good(200, "POST", "/_open/auth", `{"username":"root","password":"v1.`+key+`"}`), "jwt").Str()
		for _, credential := range []string{"apikey " + key, "bearer " + token} {
			refused := func(id, method, path, body string, header ...string) {
				a := w.call(method, path, body, append(header, "Authorization", credential)...)
				if a.status != http.StatusForbidden || method != http.MethodHead && !strings.Contains(a.body, "system:monitor") {
					t.Errorf("%s: %s %s: %d %.200s", id, method, path, a.status, a.body)
				}
			}
			for _, o := range openapi.All() {
				if o.Right == operation.Public || o.ID == "getMetrics" || o.Path == "" {
					continue
				}
				s := samples[o.ID]
				if s.setup != nil {
					s.setup, s.id = nil, "1"
					if strings.Contains(o.Path, "{number}") {
						s.id = "root/1"
					}
				}
				method, path, body := s.request(nil, &matrixCaller{name: "root"}, &o, false)
				refused(o.ID, method, path, body, s.header...)
			}
			refused("startJob", "GET", base+"/collection", "", asyncHeader, "store")
			refused("no route", "GET", "/nothing", "")
			if a := w.call("GET", "/metrics", "", "Authorization", credential); a.status != http.StatusOK || !strings.Contains(a.body, `tenant="demo"`) {
				t.Errorf("metrics: %d %.200s", a.status, a.body)
			}
		}
		w.good(202, "DELETE", base+"/key/watch", "")
		w.good(401, "GET", "/metrics", "", "Authorization", "apikey "+key)
	})
}

func TestMonitoringRoleIsOnlyForNewKeysOfRoot(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		admin := w.caller("monitor", `{"fabric":["admin"]}`)
		w.good(200, "GET", base+"/role/monitor", "", admin...) // a role with a similar name keeps its rights
		w.good(403, "POST", base+"/key", monitoringKey, admin...)
		w.good(201, "POST", base+"/key", monitoringKey)
		for _, r := range [][3]string{
			{"POST", "/key", `{"keyid":"both","roles":["system:monitor","read"]}`},
			{"POST", "/user", `{"user":"kim","passwd":"hay stack","roles":["system:monitor"]}`},
			{"POST", "/ticket", `{"roles":["system:monitor"]}`},
			{"PUT", "/role/system:monitor", `{"fabric":["admin"]}`},
			{"PUT", "/user/monitor/roles", `["system:monitor"]`},
			{"PUT", "/apikey/monitor/roles", `["system:monitor"]`},
			{"PUT", "/apikey/watch/roles", `["admin"]`},
			{"DELETE", "/apikey/watch/roles", ""},
		} {
			w.good(400, r[0], base+r[1], r[2])
		}
		if got := field(t, w.good(200, "GET", base+"/apikey/watch/roles", ""), "result").String(); got != `["system:monitor"]` {
			t.Errorf("roles: %s", got)
		}
	})
}
