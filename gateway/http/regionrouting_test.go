package http

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

// remoteRegionDirectory gives every fabric the region eu, at another location.
type remoteRegionDirectory struct{ regional.Directory }

func (remoteRegionDirectory) List(_, _ string) ([]regional.Info, error) {
	return []regional.Info{{Region: region.Region{Name: "eu", Locations: []string{"ams"}}}}, nil
}

func (remoteRegionDirectory) URLs(regional.Ref) []string { return nil }

func TestAccessLogOmitsRegionalRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"products"}`)
		var log strings.Builder
		w.server.log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: levelAccess}))
		w.server.service.Regions = remoteRegionDirectory{}
		const path = base + "/document/people/eu:canary"
		for _, request := range [][]string{{"GET", path}, {"OPTIONS", path}, {"POST", path}, {"GET", base + "/misspelt/eu:canary"},
			{"GET", path, region.Header, "eu"}, {"GET", path, "Authorization", ""}, {"GET", path, "Selvedge-Deadline", "?"}, {"GET", path, asyncHeader, "?"}} {
			log.Reset()
			w.sendUnchecked(request[0], request[1], "", request[2:]...)
			if strings.Contains(log.String(), "canary") || strings.Count(log.String(), redacted) != 2 {
				t.Errorf("%q: %s", request, &log)
			}
		}
		if w.sendUnchecked("GET", base+"/document/products/pen", ""); !strings.Contains(log.String(), "products/pen") {
			t.Errorf("a global document: %s", &log)
		}
	})
}
