package pipelinerunner_test

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestBackfillJoinsCompletely loads two streams one after the other, and joins them from the start. The larger size takes several reads.
func TestBackfillJoinsCompletely(t *testing.T) {
	t.Parallel()
	for _, events := range []int{50, 6000} {
		atLocation(t, func(l *location) {
			values := []string{`{"id": "a fault"}`}
			for i := range events {
				values = append(values, fmt.Sprintf(`{"id": %d, "at": %d}`, i, (i+1)*10_000))
			}
			for _, name := range []string{"a", "b"} {
				if l.createStream(name); name == "b" { // add events without a time; at the larger size, one of them ends the first read
					values = slices.Insert(values, 5, `{"id": -1}`, `{"id": -2}`)
					values = slices.Insert(values, min(4999, events-5), `{"id": -3}`)
				}
				for batch := range slices.Chunk(values, 1000) {
					l.publish(name, batch...)
				}
			}
			const source = ` WITH (event.time = 'at', subscription.initial.position = 'Earliest') (id LONG, at LONG);`
			l.deploy(`CREATE SOURCE a` + source + `CREATE SOURCE b` + source +
				`INSERT INTO pairs SELECT a.id AS id FROM a WINDOW SLIDING_TIME(10 sec) JOIN b WINDOW SLIDING_TIME(10 sec) ON a.id == b.id;`)
			l.advance(5 * time.Second)
			if pairs, counts := len(l.messages("pairs")), l.info().Counts; pairs != events || counts.Late != 0 || counts.Faults != 2 {
				l.t.Errorf("%d pairs of %d, counts %+v", pairs, events, counts)
			}
		})
	}
}

func TestEventsDoNotOvertakeTableWrites(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM prices (_key STRING, price LONG); CREATE STREAM orders (item STRING, at LONG) WITH (event.time = 'at'); CREATE TABLE t (_key STRING, price LONG);
			INSERT INTO t SELECT _key, price FROM prices;
			INSERT INTO out SELECT sum(price) AS sum FROM orders JOIN t ON t._key == item WINDOW TUMBLING_TIME(1 sec);`)
		l.stop()
		l.publish("prices", `{"_key": "lamp", "price": 7}`)
		l.publish("orders", fmt.Sprintf(`{"item": "lamp", "at": %d}`, time.Now().UnixMilli()-50))
		l.start()
		l.advance(15 * time.Second)
		l.wantMessages("out", `{"sum":7}`)
	})
}
