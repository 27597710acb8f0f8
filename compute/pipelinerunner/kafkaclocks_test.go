package pipelinerunner

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/kafka"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

func TestLeadsOfKafkaPartitions(t *testing.T) {
	t.Parallel()
	plan, err := Compile(`@App:name('p') @App:idle('10 sec')
CREATE SOURCE k WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:9092', topic.list = 'in', event.time = 'at') (at LONG);
INSERT INTO o SELECT count() AS n FROM k WINDOW TUMBLING_TIME(2 sec);`)
	if err != nil {
		t.Fatal(err)
	}
	clocks := newKafkaClocks(plan, "p-k-inbox")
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
