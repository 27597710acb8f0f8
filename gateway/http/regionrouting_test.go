package http_test

import (
	"log/slog"
	"strings"
	"testing"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

func TestAccessLogOmitsRegionalRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var log strings.Builder
		w := newRegionWorld(t, only("syd", with(func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: LevelAccess})) })))
		w.good(200, "POST", base+"/collection", `{"name":"products"}`)
		w.use(w.outsider)
		const path = base + "/document/people/eu:canary"
		for _, request := range [][]string{{"GET", path}, {"OPTIONS", path}, {"POST", path}, {"GET", base + "/misspelt/eu:canary"},
			{"GET", path, region.Header, "eu"}, {"GET", path, "Authorization", ""}, {"GET", path, "Selvedge-Deadline", "?"}, {"GET", path, asyncHeader, "?"}} {
			log.Reset()
			w.sendUnchecked(request[0], request[1], "", request[2:]...)
			if strings.Contains(log.String(), "canary") || strings.Count(log.String(), Redacted) != 2 {
				t.Errorf("%q: %s", request, &log)
			}
		}
		if w.sendUnchecked("GET", base+"/document/products/pen", ""); !strings.Contains(log.String(), "products/pen") {
			t.Errorf("a global document: %s", &log)
		}
	})
}
