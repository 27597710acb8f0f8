package replication

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// TestApplyOnce checks that the Apply effects of several steps are merged into one, because the fabric holds back the
// dependents of a rejected entry only within a single call.
func TestApplyOnce(t *testing.T) {
	t.Parallel()
	apply := func(times ...clock.Time) (a Apply) {
		for _, at := range times {
			a.Entries = append(a.Entries, codec.Entry{Stamp: clock.Stamp{Time: at}})
		}
		return a
	}
	for _, c := range []struct{ given, want []Effect }{
		{[]Effect{Met{1}}, []Effect{Met{1}}},
		{[]Effect{apply(1), Alarm{}, Send{}, apply(2, 3), Met{1}, Dial{}, apply(4)}, []Effect{Alarm{}, Send{}, Met{1}, Dial{}, apply(1, 2, 3, 4)}},
		{[]Effect{apply(1), Send{}, apply(2), NeedSnapshot{}, Send{}}, []Effect{Send{}, apply(1, 2), NeedSnapshot{}, Send{}}},
		{[]Effect{apply(1), Rejected{}}, []Effect{apply(1), Rejected{}}},
	} {
		if got := applyOnce(c.given); !reflect.DeepEqual(got, c.want) {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
