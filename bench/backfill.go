package bench

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

const (
	backfillBatch        = 1000 // messages of one transaction
	backfillPollInterval = 250 * time.Millisecond
	backfillStallTimeout = 2 * time.Minute // a pipeline that processes no event for this long has failed
	// firstEventTimeMs is the event time of the first event: a midnight in the past, in Unix milliseconds.
	firstEventTimeMs = 1_767_225_600_000
)

// publishAll fills a new stream, and returns the number of its messages.
func publishAll(s *api.Service, name string, messages iter.Seq[api.StreamMessage]) (count int, err error) {
	if err := createStream(s, name); err != nil {
		return 0, err
	}
	var batch []api.StreamMessage
	for m := range messages {
		if len(batch) == backfillBatch {
			if err := publishTo(s, name, batch); err != nil {
				return 0, err
			}
			batch = nil
		}
		batch, count = append(batch, m), count+1
	}
	return count, publishTo(s, name, batch)
}

func publishTo(s *api.Service, name string, batch []api.StreamMessage) error {
	c, err := begin(s) // starts an API call
	if err == nil {
		_, err = api.StreamsOf(s).Publish(context.Background(), c, name, batch)
	}
	return err
}

// backfill deploys a pipeline over streams that already hold the given number of events, and returns the CPU seconds that it
// takes to commit them all.
func backfill(s *api.Service, name, program string, events int) (seconds float64, info pipelines.Info, err error) {
	c, err := begin(s)
	if err != nil {
		return 0, info, err
	}
	before := cpu()
	if _, err = pipelines.Of(s).Deploy(context.Background(), c, pipelines.DeployRequest{Name: name, Text: program, Active: true}); err == nil {
		info, err = awaitEvents(s, name, events, backfillPollInterval)
	}
	return cpu() - before, info, err
}

// awaitEvents waits until a pipeline has committed a number of events. Failed and late events are errors, since they would lower the measured cost.
func awaitEvents(s *api.Service, name string, events int, poll time.Duration) (info pipelines.Info, err error) {
	for progressed := time.Now(); ; time.Sleep(poll) {
		c, err := begin(s)
		processed := info.Counts.Events
		if err == nil {
			info, err = pipelines.Of(s).Get(context.Background(), c, name)
		}
		switch {
		case err != nil:
			return info, err
		case info.Counts.Faults+info.Counts.Late > 0:
			return info, fmt.Errorf("pipeline %s has %d faults and %d late events", name, info.Counts.Faults, info.Counts.Late)
		case info.Counts.Events == uint64(events):
			return info, nil
		case info.Counts.Events > processed:
			progressed = time.Now()
		case time.Since(progressed) > backfillStallTimeout:
			return info, fmt.Errorf("pipeline %s is stalled at %d of %d events: %s", name, processed, events, info.BlockedReason)
		}
	}
}
