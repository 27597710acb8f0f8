package api

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

func TestRetainedPublishIsNotBilledForItsCommit(t *testing.T) {
	t.Parallel()
	c := &Call{Fabric: openSingleLocation(t)}
	meter := metering.New(metering.Config{Cores: 1, Now: func() (now time.Duration) { // only storing the message advances this clock
		v := c.Fabric.View()
		defer shut(v)
		_ = v.Each("s"+stream.RetainedSuffix, "", false, func(fabric.Document) bool { // the collection is missing at first
			now += time.Second
			return true
		})
		return now
	}})
	if err := meter.Begin(t.Context(), &c.work, "t", metering.Writes); err != nil {
		t.Fatal(err)
	}
	list := []Publication{{Stream: "s", Retain: true, StreamMessage: StreamMessage{Key: "k", Payload: []byte("a")}}}
	if err := StreamsOf(&Service{limits: Limits{}.orDefaults()}).PublishAll(t.Context(), c, list); err != nil {
		t.Fatal(err)
	}
	meter.End(&c.work)
	if ms := meter.LimitUsageOf("t").ProcessorMs; ms != 0 || meter.Now() == 0 {
		t.Errorf("billed %d ms of %s", ms, meter.Now())
	}
}

func TestRetainedNameFitsOrIsRefused(t *testing.T) {
	t.Parallel()
	f := openSingleLocation(t)
	for length, fits := range map[int]bool{55: true, 56: false, 64: false} {
		p := Publication{Stream: strings.Repeat("s", length), Retain: true, StreamMessage: StreamMessage{Key: "k", Payload: []byte("a")}}
		if err := stream.Ensure(t.Context(), f, p.Stream, false); err != nil {
			t.Fatal(err)
		}
		if _, err := p.retainWrites(t.Context(), f); fits != (err == nil) || !fits && AsError(err).Code != BadName {
			t.Errorf("a name of %d bytes: %v", length, err)
		}
	}
}
