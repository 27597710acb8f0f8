package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestPublicFunctionsCannotControlAProxy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		deployed := w.deploy("hook", `export default (event) => ({ status: 200, headers: { [event.query.name]: '/private' } })`, `,"public":true`)
		for name, refused := range map[string]bool{
			"X-Accel-Redirect": true, "x-accel-expires": true, "X-ACCEL-BUFFERING": true, "X-Accel_Redirect": true, "X-Sendfile": true, "X-Sendfile2": true,
			"X-LIGHTTPD-send-file": true, "X-LiteSpeed-Location": true, "X-Reproxy-URL": true, "X-Envoy-Immediate-Health-Check-Fail": true,
			"Surrogate-Control": true, "X-Acceleration": false, "X-Shop": false,
		} {
			rec := w.sendUnchecked("GET", field(t, deployed, "path").Str()+"?name="+name, "", "Authorization", "")
			sent := rec.Header().Get(name) == "/private"
			if sent == refused || refused != (rec.Code == 422 && strings.Contains(rec.Body.String(), name)) {
				t.Errorf("%s: %d %v %s", name, rec.Code, rec.Header(), rec.Body)
			}
		}
	})
}
