package spread

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// mockRegions returns a collection that is partitioned over three regions. answer supplies the reply to each Part, the sub-request for one region.
func mockRegions(answer func(p *Part) ([]byte, *errcode.Error)) *Collection {
	return &Collection{Regions: []string{"eu", "eu-west", "us"}, Admit: func(string) error { return nil }, Send: func(_ context.Context, parts []Part) {
		for i := range parts {
			p := &parts[i]
			body, e := answer(p)
			if p.Status, p.Reply = 200, body; e != nil {
				p.Status, p.Reply = e.Status, e.AppendJSON(nil)
			}
		}
	}}
}

func regionOfKey(item value.Value) (string, error) {
	name, _, _ := strings.Cut(item.Str(), ":")
	return name, nil
}

func TestFailedRegion(t *testing.T) {
	t.Parallel()
	keys := value.Lazy(`["eu:a","us:b","eu:c"]`).Items()
	for _, code := range []errcode.Code{errcode.RegionUnreachable, errcode.OutsideRegion, errcode.TenantLimit} {
		c := mockRegions(func(p *Part) ([]byte, *errcode.Error) {
			if p.Region == "us" {
				return nil, errcode.Fail(code, "")
			}
			return p.Request.Body, nil
		})
		items, err := c.WriteEach(t.Context(), Request{}, keys, regionOfKey)
		if err != nil || items[0].Err != nil || items[1].Err.Code != code || string(items[2].Text) != `"eu:c"` {
			t.Errorf("%s: %s, %v", code, AppendItems(nil, items), err)
		}
		if _, err := c.ReadEach(t.Context(), Request{}, keys, regionOfKey); err == nil {
			t.Errorf("%s: a read has left out a region", code)
		}
		_, err = c.WriteByRegion(t.Context(), Request{}, keys, regionOfKey)
		if e := errcode.From(err); !e.InDoubt || e.Status != 503 || !strings.Contains(e.Message, "failed in us, and took effect in eu") {
			t.Errorf("%s: a partial write gives %+v", code, e)
		}
		if (&Listing{Collection: c, Limit: -1}).Check(t.Context()) == nil {
			t.Errorf("%s: an export starts although a region fails", code)
		}
	}
}

func TestListingPagesInKeyOrder(t *testing.T) {
	t.Parallel()
	var all []string
	for i := range 120 {
		all = append(all, fmt.Sprintf("%s:%d", []string{"eu", "eu-west", "us"}[i%3], i))
	}
	slices.Sort(all)
	c := mockRegions(func(p *Part) ([]byte, *errcode.Error) {
		limit, _ := strconv.Atoi(p.Request.Query.Get("limit"))
		keys := slices.DeleteFunc(slices.Clone(all), func(key string) bool {
			return !strings.HasPrefix(key, p.Region+":") || key <= p.Request.Query.Get("after")
		})
		if keys = keys[:min(limit, len(keys))]; len(keys) > 10 {
			return nil, errcode.Fail(errcode.ResourceLimit, "")
		}
		body, _ := json.Marshal(keys)
		return body, nil
	})
	for _, page := range [][2]int{{0, -1}, {0, 0}, {0, 40}, {39, 2}, {41, -1}, {110, 20}} {
		want := all[page[0]:]
		if page[1] >= 0 {
			want = want[:min(page[1], len(want))]
		}
		var got []string
		err := (&Listing{Collection: c, Offset: page[0], Limit: page[1]}).Each(t.Context(), func(row []byte) error {
			got = append(got, keyOf(row))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("offset and limit %v: %v, %v", page, got, err)
		}
	}
}

func BenchmarkSplitAndMerge(b *testing.B) {
	keys := slices.Repeat(value.Lazy(`["eu:a","us:b"]`).Items(), 500)
	c := mockRegions(func(p *Part) ([]byte, *errcode.Error) { return p.Request.Body, nil })
	for b.Loop() {
		if _, err := c.WriteEach(b.Context(), Request{}, keys, regionOfKey); err != nil {
			b.Fatal(err)
		}
	}
}

func TestErrorDetailsOfARegionSurvive(t *testing.T) {
	t.Parallel()
	e := errcode.Fail(errcode.BadParameter, "refused")
	e.ID, e.Key, e.Rev, e.Present = "c/eu:k", "eu:k", "r", value.Int(1<<53+1)
	p := Part{Status: e.Status, Reply: e.AppendJSON(nil)}
	if got := p.failure().AppendJSON(nil); string(got) != string(p.Reply) {
		t.Errorf("got %s, want %s", got, p.Reply)
	}
}
