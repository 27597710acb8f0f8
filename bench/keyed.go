package bench

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

const (
	readingsStream = "readings"
	readingsSource = `CREATE SOURCE readings WITH (subscription.initial.position = 'Earliest') (device STRING, v LONG);`
	// The window of keyedJob stays open during a run.
	keyedJob = `@App:language('2') @App:placement('%s') ` + readingsSource +
		`INSERT INTO totals SELECT device, count() AS n, sum(v) AS total FROM readings WINDOW TUMBLING_TIME(1 day) GROUP BY device;`
	slidingJob = `@App:language('2') ` + readingsSource +
		`INSERT INTO recent SELECT avg(v) AS mean, max(v) AS highest FROM readings WINDOW SLIDING_LENGTH(%d);`
	singleEvents = 200 // published one at a time, to measure latency
)

// readings yields events of 80 bytes, ten in each millisecond, with uniformly random keys.
func readings(events, keys int) iter.Seq[api.StreamMessage] {
	return func(yield func(api.StreamMessage) bool) {
		random := rand.New(rand.NewPCG(1, 0))
		for i := range int64(events) {
			m := api.StreamMessage{JSON: true, Key: fmt.Sprintf("device-%08d", random.IntN(keys)), EventTime: firstEventTimeMs + i/10}
			m.Payload = fmt.Appendf(nil, `{"at":%d,"device":"%s","site":"assembly-hall-2","v":%d}`, m.EventTime, m.Key, 100+random.IntN(900))
			if !yield(m) {
				return
			}
		}
	}
}

// keyedState measures a pipeline that counts and sums by key: over a backlog, and then for single events once its state is built.
// o.Placement says how the pipeline partitions its input, for example by publishing location ("origin") or by message key ("key").
func keyedState(l *location, o Options) (r Result, err error) {
	if o.Keys < 1 {
		return r, errors.New("--keys must be at least 1")
	}
	r.Name = fmt.Sprintf("keyed-%s-%d", o.Placement, o.Keys)
	events, err := publishAll(l.service, readingsStream, readings(o.Documents, o.Keys))
	if err != nil {
		return r, err
	}
	time.Sleep(o.Warmup) // so that the compaction of the messages is not measured
	seconds, _, err := backfill(l.service, "keyed", fmt.Sprintf(keyedJob, o.Placement), events)
	if err != nil {
		return r, err
	}
	r.set("events_per_core_second", float64(events)/seconds)
	r.set("cpu_seconds", seconds)
	var latency latencies
	for m := range readings(singleEvents, o.Keys) {
		began := time.Now()
		if events, err = events+1, publishTo(l.service, readingsStream, []api.StreamMessage{m}); err == nil {
			_, err = awaitEvents(l.service, "keyed", events, 100*time.Microsecond)
		}
		if err != nil {
			return r, err
		}
		latency.add(time.Since(began))
	}
	r.set("single_p50_ms", latency.at(0.5))
	if _, peak, err := memory(os.Getpid()); err == nil { // available only on Linux
		r.set("peak_mib", peak)
	}
	return r, nil
}

// slidingWindows compares the cost of an event in a long sliding window with that in a short one.
func slidingWindows(l *location, o Options) (r Result, err error) {
	r.Name = "sliding"
	events, err := publishAll(l.service, readingsStream, readings(o.Documents, 1))
	if err != nil {
		return r, err
	}
	for _, rows := range []int{10, 5000} {
		time.Sleep(o.Warmup)
		seconds, info, err := backfill(l.service, fmt.Sprint("sliding", rows), fmt.Sprintf(slidingJob, rows), events)
		if err != nil {
			return r, err
		}
		r.set(fmt.Sprint("cpu_us_per_row_", rows), seconds*1e6/float64(info.Counts.Rows))
	}
	return r, nil
}
