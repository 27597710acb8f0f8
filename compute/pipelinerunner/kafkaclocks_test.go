package pipelinerunner

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

func twoSecondCounts(t *testing.T) (*flow.Plan, *kafkaClocks) {
	plan, err := Compile(`@App:name('p') @App:idle('10 sec')
CREATE SOURCE k WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:9092', topic.list = 'in', event.time = 'at') (at LONG);
INSERT INTO o SELECT count() AS n FROM k WINDOW TUMBLING_TIME(2 sec);`)
	if err != nil {
		t.Fatal(err)
	}
	return plan, newKafkaClocks(plan, "p-k-inbox")
}

func TestLeadsOfKafkaPartitions(t *testing.T) {
	t.Parallel()
	_, clocks := twoSecondCounts(t)
	for _, step := range []struct {
		name   string
		second int64
		events [][2]int // partition and time
		other  kafka.Backlog
		want   []int64
	}{
		{"no event yet", 100, [][2]int{{0, 50}}, kafka.Backlog{}, []int64{flow.UnknownLead}},
		{"later in the batch", 101, [][2]int{{0, 60}, {1, 10}, {1, 20}}, kafka.Backlog{}, []int64{50, 0, 0}},
		{"silent", 110, [][2]int{{0, 70}}, kafka.Backlog{}, []int64{50}},
		{"idle", 111, [][2]int{{0, 80}}, kafka.Backlog{}, []int64{0}},
		{"unread", 112, [][2]int{{0, 90}}, kafka.Backlog{Unread: true}, []int64{70}},
		{"all were idle", 200, [][2]int{{0, 100}}, kafka.Backlog{}, []int64{80}},
		{"a gap", 201, [][2]int{{0, 110}}, kafka.Backlog{Unread: true, Next: &kafka.Record{Value: []byte(`{"at":900}`)}}, []int64{0}},
	} {
		var events []kafkaEvent
		for _, e := range step.events {
			events = append(events, kafkaEvent{record: &kafka.Record{Partition: int32(e[0])}, payload: fmt.Appendf(nil, `{"at":%d}`, e[1])})
		}
		step.other.Partition = 1
		clocks.setLeads(events, slices.Values([]kafka.Backlog{{}, step.other}), 1000*step.second)
		for i, e := range events {
			if e.lead != step.want[i] {
				t.Errorf("%s: event %d has the lead %d, want %d", step.name, i, e.lead, step.want[i])
			}
		}
	}
}

// Two producers have five readings a second. One sends each at once, and the other commits every five seconds.
func TestProducerThatCommitsEveryFiveSecondsIsNotLate(t *testing.T) {
	t.Parallel()
	plan, clocks := twoSecondCounts(t)
	const start = 900_000_000_000
	run, counted := plan.New(), int64(0)
	var uncommitted []kafkaEvent
	for now := int64(start); now < start+40_000; now += 200 {
		var batch []kafkaEvent
		if now%5000 == 0 {
			batch, uncommitted = uncommitted, nil
		}
		if now < start+20_000 {
			payload := fmt.Appendf(nil, `{"at":%d}`, now)
			batch = append(batch, kafkaEvent{record: &kafka.Record{}, payload: payload})
			uncommitted = append(uncommitted, kafkaEvent{record: &kafka.Record{Partition: 1}, payload: payload})
		}
		clocks.setLeads(batch, slices.Values([]kafka.Backlog{{}, {Partition: 1, Unused: now < start+5000}}), now)
		step := flow.Step{Now: now, Upto: now}
		for _, e := range batch {
			step.Events = append(step.Events, flow.Event{Origin: 1, At: now, Lead: e.lead, Payload: e.payload})
		}
		for _, row := range run.Do(&step).Rows {
			field, _ := value.Lazy(row.Text).Get("n")
			n, _ := field.Int64()
			counted += n
		}
	}
	if counted != 200 {
		t.Errorf("%d of 200 readings are counted", counted)
	}
}
