package peer

import (
	"testing"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

func TestErrorDetailsOfARegionSurvive(t *testing.T) {
	t.Parallel()
	e := errcode.Fail(errcode.BadParameter, "refused")
	e.ID, e.Key, e.Rev, e.Present, e.Committed = "c/eu:k", "eu:k", "r", value.Int(1<<53+1), true
	sent := e.AppendJSON(nil)
	if got := new(part).decodeError(sent).AppendJSON(nil); string(got) != string(sent) {
		t.Errorf("got %s, want %s", got, sent)
	}
}
