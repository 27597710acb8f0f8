package command

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
)

// partsOf splits keys by their prefixes, and fails the parts of some regions.
func partsOf[C, R any](keys string, failures map[string]error) []Part[C, R] {
	locate := func(key string) (string, error) {
		if name, _, ok := strings.Cut(key, ":"); ok {
			return name, nil
		}
		return "", errcode.Fail(errcode.BadKey, "")
	}
	parts := byRegion[C, R](strings.Fields(keys), locate, func([]string) (none C) { return none })
	for i := range parts {
		if err := failures[parts[i].Region]; err != nil {
			parts[i].Err = err
		}
	}
	return parts
}

func TestOneFailedRegion(t *testing.T) {
	t.Parallel()
	for _, code := range []errcode.Code{errcode.RegionUnreachable, errcode.OutsideRegion, errcode.TenantLimit} {
		failures := map[string]error{"us": errcode.Fail(code, "")}
		writes := partsOf[WriteMany, []Item]("eu:a us:b none eu:c", failures)
		writes[0].Result = make([]Item, 2)
		writes[0].Result[1].Reply.Key = "eu:c"
		items, err := mergeItems(writes)
		if err != nil || items[0].Err != nil || items[1].Err.Code != code || items[2].Err.Code != errcode.BadKey || items[3].Reply.Key != "eu:c" {
			t.Errorf("%s: %+v, %v", code, items, err)
		}
		reads := partsOf[GetMany, []Lookup]("eu:a us:b", failures)
		reads[0].Result = make([]Lookup, 1)
		if _, err := (GetMany{}).Merge(nil, reads); err == nil {
			t.Errorf("%s: a read has left out a region", code)
		}
		e := errcode.From(combinedError(reads))
		if !e.InDoubt || e.Status != 503 || !strings.Contains(e.Message, "failed in us, and took effect in eu") {
			t.Errorf("%s: a partial write gives %+v", code, e)
		}
	}
}

func TestErrorOfAPartIsRestatedForTheWhole(t *testing.T) {
	t.Parallel()
	doubt := errcode.Fail(errcode.RegionUnreachable, "").WithAdvice(true, "Repeat the part.")
	doubt.InDoubt, doubt.Index = true, 1
	_, err := mergeItems(partsOf[WriteMany, []Item]("eu:a us:b us:c", map[string]error{"eu": errcode.Fail(errcode.RegionUnreachable, ""), "us": doubt}))
	e := errcode.From(err)
	if help, repeatable := e.Advice(); !e.InDoubt || e.Index != 2 || !repeatable.IsNull() || strings.Contains(help, "the part") {
		t.Errorf("got %s", e.AppendJSON(nil))
	}
}

func TestRefusalPrefersAnItemInDoubt(t *testing.T) {
	t.Parallel()
	doubt := errcode.Fail(errcode.RegionUnreachable, "")
	doubt.InDoubt = true
	if got := (WriteValues{}).Refusal([]Item{{Err: errcode.Fail(errcode.BadKey, "")}, {Err: doubt}}); got != doubt {
		t.Errorf("got %v", got)
	}
}
