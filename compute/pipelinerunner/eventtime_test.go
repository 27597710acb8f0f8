package pipelinerunner_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// TestBackfillClosesWindowsAsItGoes writes the first window and the last event to one stream, which shows their order.
func TestBackfillClosesWindowsAsItGoes(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("s")
		for second := range 7 {
			l.publish("s", slices.Repeat([]string{fmt.Sprintf(`{"at": %d}`, 1+second*1000)}, 1000)...)
		}
		l.publish("s", `{"at": 7001}`)
		l.advance(time.Minute)
		l.deploy(`@App:placement('one') CREATE SOURCE s WITH (event.time = 'at', subscription.initial.position = 'Earliest') (at LONG);
			INSERT INTO out SELECT count() AS n FROM s WINDOW TUMBLING_TIME(3 sec); INSERT INTO out SELECT at AS n FROM s[at > 7000];`)
		l.advance(5 * time.Second)
		l.wantMessages("out", `{"n":3000} {"n":3000} {"n":7001} {"n":1001}`)
	})
}

// TestWindowClosesInAnIdleFabric advances the watermark as replication does: not at all while the fabric's only location is
// idle. The window must still close.
func TestWindowClosesInAnIdleFabric(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"", "@App:placement('one')", "@App:placement('everywhere') CREATE STREAM LOCAL out (n LONG);"} {
		atLocation(t, func(l *location) {
			l.deploy(`@App:language('2') ` + placement + ` CREATE STREAM s (at LONG) WITH (event.time = 'at');
			INSERT INTO out SELECT count() AS n FROM s WINDOW TUMBLING_TIME(2 min);`)
			l.advance(time.Second)
			l.publish("s", `{"at": 1}`)
			idleSeconds := 0
			for range 125 {
				if l.fabric.IdleAlone() {
					idleSeconds++
					time.Sleep(time.Second)
					synctest.Wait()
				} else {
					l.advance(time.Second)
				}
			}
			l.wantMessages("out", `{"n":1}`)
			if idleSeconds < 60 {
				l.t.Errorf("the open window let the fabric idle for only %d s", idleSeconds)
			}
		})
	}
}

func TestPatternsWaitForEarlierEvents(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`@App:language('2') CREATE STREAM s (v LONG, at LONG) WITH (event.time = 'at'); INSERT INTO out SELECT a.v * 10 + b.v AS v FROM EVERY a=s -> b=s;`)
		l.publish("s", `{"v": 2, "at": 5100}`, `{"v": 3, "at": 5100}`)
		l.advance(100 * time.Millisecond)
		l.publish("s", `{"v": 1, "at": 5000}`, `{"v": 4, "at": 5100}`)
		l.advance(3 * time.Second)
		l.wantMessages("out", `{"v":12} {"v":23} {"v":34}`)
	})
}

// property returns one property of each message in a stream.
func (l *location) property(name, property string) (values []string) {
	v, in, err := stream.NewLog(l.fabric, name, "").Open()
	l.check(err)
	defer func() { _ = v.Close() }()
	l.check(stream.EachBatch(v, in, 0, 1<<63, func(_ uint64, messages []delivery.Message) bool {
		for _, m := range messages {
			text, _ := parse(string(m.Properties)).Get(property)
			values = append(values, text.Str())
		}
		return true
	}))
	return values
}

// During a network partition, open windows emit provisional rows (early results), which are later finalized or retracted. The
// test simulates the outage by stopping the fabric's watermark, which is all that a pipeline sees of it.
func TestProvisionalRowsDuringNetworkPartition(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`@App:language('2') @App:placement('one') @App:provisional('10 sec') CREATE STREAM s (k LONG, at LONG) WITH (event.time = 'at');
			INSERT INTO out SELECT k, count() AS n FROM s WINDOW TUMBLING_TIME(5 sec) GROUP BY k HAVING n < 3;`)
		_, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "next", Active: true,
			Text: `CREATE STREAM out (n LONG); INSERT INTO copies SELECT n FROM out;`})
		l.check(err)
		l.advance(time.Second)
		one, two := fmt.Sprintf(`{"k": 1, "at": %d}`, time.Now().UnixMilli()), fmt.Sprintf(`{"k": 2, "at": %d}`, time.Now().UnixMilli())
		l.publish("s", one, two)
		time.Sleep(14 * time.Second)
		l.wantMessages("out", ``)
		time.Sleep(5 * time.Second)
		synctest.Wait()
		const provisional = `{"k":1,"n":1} {"k":2,"n":1}`
		l.wantMessages("out", provisional)

		l.stop()
		l.start()
		l.publish("s", one, two, two)
		l.advance(15 * time.Second)
		l.wantMessages("out", provisional+` {"k":1,"n":2} {"k":2,"n":1}`)
		l.wantMessages("copies", `{"n":2}`)
		kinds, ids := l.property("out", "selvedge-row"), l.property("out", "selvedge-row-id")
		if !slices.Equal(kinds, []string{"provisional", "provisional", "final", "retracted"}) || ids[0] == ids[1] || !slices.Equal(ids[:2], ids[2:]) {
			l.t.Errorf("kinds %q, ids %q", kinds, ids)
		}
	})
}

// TestADeploymentRetractsProvisionalRows removes two queries. The stream of one is gone, which must not stall the pipeline.
func TestADeploymentRetractsProvisionalRows(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		const input, count = "@App:placement('one') CREATE STREAM s (k LONG); ", " SELECT count() AS n FROM s WINDOW TUMBLING_TIME(1 sec);"
		l.deploy("@App:provisional('1 sec') " + input + "INSERT INTO gone" + count + "INSERT INTO out" + count)
		l.advance(time.Second)
		l.publish("s", `{"k": 1}`)
		time.Sleep(5 * time.Second)
		l.stop()
		l.deploy(input + "INSERT INTO copies SELECT k FROM s;")
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "gone"))
		l.start()
		l.advance(15 * time.Second)
		kinds, ids := l.property("out", "selvedge-row"), l.property("out", "selvedge-row-id")
		if !slices.Equal(kinds, []string{"provisional", "retracted"}) || ids[0] != ids[1] {
			l.t.Errorf("kinds %q, ids %q", kinds, ids)
		}
	})
}
