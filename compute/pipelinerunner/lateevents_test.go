package pipelinerunner_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/clock"
)

// pastMinute begins a minute before the virtual time of synctest.
const pastMinute = 900_000_000_000

func (l *location) tryDeploy(program string) (warnings string, err error) {
	info, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: program, Active: true})
	return strings.Join(info.Warnings, "\n"), err
}

// Both partitions are in order, but one gets five seconds of events at a time, after the pipeline has processed those of the other.
func TestEachKafkaPartitionHoldsTheWatermark(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	l.deploy(fmt.Sprintf(`@App:name('p') @App:language('2') @App:idle('1 hour')
CREATE SOURCE k WITH (type = 'kafka', bootstrap.servers = '%s', topic.list = 'in', event.time = 'at') (at LONG);
INSERT INTO out SELECT count() AS n FROM k WINDOW TUMBLING_TIME(2 sec);`, b.ListenAddrs()[0]))
	sent := uint64(0)
	send := func(partition int32, from, count int) {
		var records []*kgo.Record
		for i := range count {
			records = append(records, &kgo.Record{Topic: "in", Partition: partition, Value: fmt.Appendf(nil, `{"at":%d}`, pastMinute+from+200*i)})
		}
		l.fabric.SetWatermark(clock.TimeOf(time.Now().UnixMilli() - 1))
		b.check(b.client.ProduceSync(t.Context(), records...).FirstErr())
		sent += uint64(count)
		l.await(func() (any, bool) { counts := l.info().Counts; return counts, counts.Events == sent })
	}
	for round := range 4 {
		if round == 2 {
			l.stop()
			l.start()
		}
		send(0, 5000*round, 25)
		send(1, 5000*round, 25)
	}
	send(0, 30_000, 1)
	send(1, 30_000, 1)
	l.awaitMessages("out", slices.Repeat([]string{`{"n":20}`}, 10)...)
}

func TestDefaultIdleTimeWarnsAndDroppedEventsShow(t *testing.T) {
	t.Parallel()
	for annotation, want := range map[string]string{"": `{"n":57}`, "@App:idle('10 sec')": `{"n":60}`} {
		atLocation(t, func(l *location) {
			warnings, err := l.tryDeploy(annotation + `@App:language('2') CREATE STREAM s WITH (event.time = 'at') (at LONG);
INSERT INTO out SELECT count() AS n FROM s WINDOW TUMBLING_TIME(1 min);`)
			l.check(err)
			if strings.Contains(warnings, "@App:idle") != (annotation == "") {
				l.t.Errorf("with %q the deployment warns %q", annotation, warnings)
			}
			for i := range 60 {
				if i == 57 {
					l.advance(9 * time.Second)
				}
				l.publish("s", fmt.Sprintf(`{"at":%d}`, pastMinute+1000*i))
			}
			l.advance(time.Minute)
			l.wantMessages("out", want)
			status := strings.Join(l.info().Warnings, "\n")
			if shows := strings.Contains(status, "dropped 3 late events") && strings.Contains(status, "@App:idle"); shows != (annotation == "") {
				l.t.Errorf("with %q the status warns %q", annotation, status)
			}
		})
	}
}
