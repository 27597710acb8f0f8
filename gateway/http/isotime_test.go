package http

import (
	"testing"
	"time"
)

func TestAppendISOTimeMatchesTimeFormat(t *testing.T) {
	t.Parallel()
	for _, ms := range []int64{0, -1, 7, 50, 1_800_000_000_100, 1_800_000_000_987, 1 << 50} {
		if got, want := string(appendISOTime([]byte("at "), ms)), "at "+time.UnixMilli(ms).UTC().Format(isoForm); got != want {
			t.Errorf("%d: got %s, want %s", ms, got, want)
		}
	}
}
