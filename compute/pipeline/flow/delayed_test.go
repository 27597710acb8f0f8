package flow_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

func TestErasureRemovesDelayedMessages(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, visitStream+"INSERT INTO o SELECT mail FROM s;"), nil)
	events := []flow.Event{visit(10, "bob", "", ""), visit(11, "ana", "", ""), event(12, `{"k":"eu:ana"}`)}
	for i := range events {
		events[i].Due = 5000
	}
	if rows := run.do(0, events...); len(rows) > 0 || run.cellWith("ana") == "" {
		t.Fatalf("the messages do not wait: %q", rows)
	}
	run.erase(nil)
	run.do(0, events[1:]...)
	if cell := run.cellWith("ana"); cell != "" || len(run.faults) != 2 {
		t.Errorf("the state has %q, and the faults are %v", cell, run.faults)
	}
	if rows := run.do(5000); !slices.Equal(rows, []string{`o{"mail":"bob@x"}`}) || run.store.Len() > 0 {
		t.Errorf("%q, %d cells left", rows, run.store.Len())
	}
}

func TestDelayedMessagesAreNotLateHoweverStepsEnd(t *testing.T) {
	t.Parallel()
	plan := compile(t, mixedStream+countQuery)
	var events []flow.Event
	for i := range int64(100) {
		e := event(10_000+100*i, `{}`)
		e.Due = i % 2 * (e.At + 10_000)
		events = append(events, e)
	}
	for seed := range uint64(5) {
		run := newCellRun(t, plan, nil)
		if rows := run.processInRandomSteps(seed, events); !slices.Equal(rows, slices.Repeat([]string{`o{"n":5}`}, 20)) || run.store.Len() > 0 {
			t.Errorf("seed %d: %q, %d cells left", seed, rows, run.store.Len())
		}
	}
}

func TestDelayedMessageWithAnEarlierEventTimeCountsInItsWindow(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, mixedStream+`INSERT INTO reminders SELECT v FROM s; FROM s INSERT INTO copied;
INSERT INTO o SELECT count() AS n FROM copied WINDOW TUMBLING_TIME(1 sec);`), nil)
	events := []flow.Event{event(1000, `{"v":1}`), event(1100, `{"v":2}`)}
	events[1].Time, events[1].Due = 1100, 60_000
	c.wantStep(flow.Step{Events: events, Upto: 59_999}, `reminders{"v":1} o{"n":2}`)
	c.wantStep(flow.Step{Upto: 60_000}, `reminders{"v":2}`)
	if c.Late > 0 {
		t.Errorf("%d events are late", c.Late)
	}
}
