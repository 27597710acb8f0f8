package replication

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
)

// Member 1 has been away since the time 10, and this location joined at 20.
func TestAbsentMemberCausesNoLagOfANewOne(t *testing.T) {
	t.Parallel()
	m := &Machine{cfg: Config{Self: 3}, ids: []clock.Origin{3}, origins: []*origin{{id: 3, joined: 20}}}
	m.progress.Vector = clock.VectorOf(clock.Row{Origin: 1, Time: 10}, clock.Row{Origin: 3, Time: 25})
	for lag, want := range map[clock.Row]clock.Time{
		{Origin: 1, Time: 10}: 30,
		{Origin: 1, Time: 9}:  0, // the author may lack the join
		{Origin: 3, Time: 25}: 25,
	} {
		if got := claimedOfOwnLog(m, claim{floor: 30, lags: []clock.Row{lag}}); got != want {
			t.Errorf("with the lag %v: got %v, want %v", lag, got, want)
		}
	}
}
