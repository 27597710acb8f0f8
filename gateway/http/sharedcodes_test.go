package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestSizeErrorsKeepTheirCodeAndExplainTheirCause(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{Streams: api.StreamLimits{MessageBytes: 10}})
		w.good(202, "POST", base+"/streams/s", "")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		for _, c := range []struct{ path, body, title, help string }{
			{"/cursor", `{"query":"FOR i IN 1..200000 INSERT {} INTO c"}`, "transaction too large: ", "POST /query/batched"},
			{"/streams/s/publish", "eleven long", "message too large: ", "smaller message"},
			{"/document/c", `{"a":"` + strings.Repeat("x", 5<<20) + `"}`, "document too large: ", "Split the document"},
		} {
			got := w.bad(413, 1216, "POST", base+c.path, c.body)
			code, message, help := field(t, got, "errorCode").Str(), field(t, got, "errorMessage").Str(), field(t, got, "errorHelp").Str()
			if code != "document-too-large" || !strings.HasPrefix(message, c.title) || !strings.Contains(help, c.help) {
				t.Errorf("%s: got %s, %q, %q; want title %q and help with %q", c.path, code, message, help, c.title, c.help)
			}
		}
	})
}
