package flow

import "testing"

// TestStoredClockFallsBack has the state that earlier versions stored after an event from the future.
func TestStoredClockFallsBack(t *testing.T) {
	t.Parallel()
	c := clocks{oneOrigin: true, list: []originClock{{id: 1, published: 1000, eventTime: 61_000}}, mark: 61_000, marked: true}
	c.advanceIdle(70_000)
	if mark := c.watermark(0); mark != 70_000 {
		t.Errorf("the watermark is %d at 70000", mark)
	}
}
