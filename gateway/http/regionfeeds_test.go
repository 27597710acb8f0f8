package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestFeedOfAllCollectionsCoversRegionsOnRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"people","placement":{"by":"_key"}}`)
		global := field(t, w.good(201, "POST", base+"/changes/ticket", ""), "since").Str()
		across := field(t, w.good(201, "POST", base+"/changes/ticket?acrossRegions=true", ""), "since").Str()
		if strings.Contains(global, ",") || !strings.Contains(across, ",eu:") {
			t.Errorf("the feeds begin at %s and %s", global, across)
		}
		w.good(201, "POST", base+"/changes/ticket?acrossRegions=true&since="+across, "")
		w.good(400, "GET", base+"/changes?acrossRegions=true&since="+global, "")
		w.good(400, "GET", base+"/changes?since="+across, "")
		w.good(400, "GET", base+"/changes?acrossRegions=true", "", euRegionHeader...)
		newWorld(t).good(201, "POST", base+"/changes/ticket?acrossRegions=true", "")
	})
}
