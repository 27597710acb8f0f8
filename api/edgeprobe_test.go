package api

import (
	"context"
	"testing"
)

func TestEdgeProbeErrors(t *testing.T) {
	t.Parallel()
	for cause, failsAt := range map[error][2]bool{
		Fail(CollectionNotFound, ""): {false, false},
		Fail(RegionUnreachable, ""):  {true, true},
		context.DeadlineExceeded:     {true, true},
		Fail(BadParameter, ""):       {true, true},
	} {
		for step, fails := range failsAt {
			calls := 0
			has, err := probeRegion("us", make([]edgeProbe, 2), func(edgeProbe) (bool, error) {
				if calls++; calls > step {
					return false, cause
				}
				return true, nil
			})
			if has || (err != nil) != fails {
				t.Errorf("%v at step %d gives %v, %v", cause, step+1, has, err)
			}
		}
	}
}
