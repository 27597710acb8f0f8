package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
)

func fetchedListing(r Range, answer func(*Part[List, Page])) *RegionListing {
	run := func(_ context.Context, parts []Part[List, Page]) {
		for i := range parts {
			answer(&parts[i])
		}
	}
	return &RegionListing{hold: func(string) api.HeldResult { return api.HeldResult{} }, list: List{Range: r}, regions: inKeyOrder([]string{"eu", "eu-west", "us"}, r.Descending), run: run}
}

func TestListingPagesInKeyOrder(t *testing.T) {
	t.Parallel()
	var all []string
	for i := range 120 {
		all = append(all, fmt.Sprintf("%s:%d", []string{"eu", "eu-west", "us"}[i%3], i))
	}
	answer := func(p *Part[List, Page]) {
		keys := p.Command.OfNames(slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !strings.HasPrefix(key, p.Region+":") }))
		if len(keys) > 10 && p.Region == "eu" { // as an older member does
			p.Err = api.ReplyTooLarge(p.Region)
			return
		}
		for _, key := range keys[:min(len(keys), 10)] {
			p.Result.Rows = append(p.Result.Rows, api.Document{Key: key})
		}
		p.Result.More = len(keys) > 10
	}
	for _, r := range []Range{{Limit: -1}, {}, {Limit: 40}, {Offset: 39, Limit: 2}, {Offset: 41, Limit: -1}, {Offset: 110, Limit: 20}, {After: "eu:3", Offset: 1, Limit: 45}} {
		for _, r.Descending = range []bool{false, true} {
			var got []string
			err := fetchedListing(r, answer).Each(t.Context(), func(d *api.Document) error {
				got = append(got, d.Key)
				return nil
			})
			if err != nil || !slices.Equal(got, r.OfNames(slices.Clone(all))) {
				t.Errorf("%+v: %v, %v", r, got, err)
			}
		}
	}
}

func TestProbeFindsAFailedRegion(t *testing.T) {
	t.Parallel()
	listing := fetchedListing(Range{Limit: -1}, func(p *Part[List, Page]) {
		if p.Region == "us" {
			p.Err = api.Fail(api.RegionUnreachable, "")
		}
	})
	if listing.Probe(t.Context()) == nil {
		t.Error("an export starts although a region fails")
	}
}
