package spread

import (
	"context"
	"slices"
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
