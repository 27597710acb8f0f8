package flow_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

func TestBackfillWaitsForTheFirstEventOfEachLocation(t *testing.T) {
	t.Parallel()
	members := []clock.Origin{1, 2}
	for _, idle := range []string{"1 min", "never"} {
		plan := compile(t, "@App:idle('"+idle+"') "+twoStreams+countQuery)
		both, one, live := newCellRun(t, plan, nil), newCellRun(t, plan, nil), newCellRun(t, plan, nil)
		for _, c := range []*cellRun{both, one} {
			c.wantStep(flow.Step{Events: oldEvents(0, 1, 100, 5000), Upto: now, Members: members}, ``)
			c.wantStep(flow.Step{Upto: now + 59_999, Members: members}, ``)
		}
		both.wantStep(flow.Step{Events: oldEvents(0, 2, 200, 5000), Members: members}, `o{"n":2}`)
		one.wantStep(flow.Step{Upto: now + 60_000, Unread: []flow.Source{{Origin: 1}}, Members: members}, `o{"n":1}`)
		live.wantStep(flow.Step{Events: oldEvents(0, 1, now-5000, now), Upto: now, Members: members}, `o{"n":1}`)
	}
}

const kafkaInput = `@App:name('p') @App:idle('10 sec') CREATE SOURCE s WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:9092', topic.list = 'in') (v LONG);`

// Once all partitions are idle, the slowest one no longer holds back the windows of the others.
func TestIdleKafkaSourceFollowsItsLatestEvent(t *testing.T) {
	t.Parallel()
	c, events := newCellRun(t, compile(t, kafkaInput+countQuery), nil), oldEvents(0, 1, 100, day)
	events[0].Lead, events[1].Lead = flow.UnknownLead, day
	c.wantStep(flow.Step{Events: events, Upto: now + 9999}, ``)
	c.wantStep(flow.Step{Upto: now + 10_000}, `o{"n":1} o{"n":1}`)
}

func TestKafkaSourceThatMovedHasOneClock(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, kafkaInput+countQuery), nil)
	c.wantStep(flow.Step{Events: append(oldEvents(0, 1, 100), oldEvents(0, 2, 5000)...), Upto: now}, `o{"n":1}`)
}

func TestSilentPublisherDoesNotLetABacklogFillTheState(t *testing.T) {
	t.Parallel()
	for input, lead := range map[string]int64{kafkaInput: flow.UnknownLead, "@App:idle('1 hour') " + twoStreams: 0} {
		c := newCellRun(t, compile(t, input+countQuery), nil)
		c.MaxBytes = 4096
		var events []flow.Event
		for i := range int64(1000) {
			events = append(events, flow.Event{Origin: 1, At: now, Time: 1000 * (i + 1), Lead: lead, Payload: []byte(`{}`)})
		}
		c.Do(&flow.Step{Upto: now})
		c.Do(&flow.Step{Events: events, Upto: now + day, Members: []clock.Origin{1, 2}})
		if c.Counts != (flow.Counts{Events: 1000, Rows: 1000}) {
			t.Errorf("%s: %+v", input, c.Counts)
		}
	}
}
