package flow

import "testing"

// Earlier versions stored a source clock that ran ahead after an event from the future. Once the source is idle, the watermark
// must not keep that lead.
func TestIdleSourceClockLosesItsStoredLead(t *testing.T) {
	t.Parallel()
	c := clocks{inputs: []inputClock{{latest: unsetTime}}, oneOrigin: true, list: []sourceClock{{published: 1000, eventTime: 61_000}}, combinedWatermark: 61_000}
	c.advanceIdle(70_000, nil)
	if mark := c.watermark(upstream{inputs: []int{0}}); mark != 70_000 {
		t.Errorf("the watermark is %d at 70000", mark)
	}
}
