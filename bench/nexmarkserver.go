package bench

import (
	"bufio"
	"errors"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/bench/nexmark"
)

const (
	auctionRate = 10_000 // events per second of event time
	// Two short bursts follow the events, each a minute later, so that the watermark closes their windows within the run.
	burstEvents = 50
	burstGapMs  = 60_000
)

var auctionStreams = []nexmark.Stream{nexmark.Persons, nexmark.Auctions, nexmark.Bids}

// auctionEvents generates Nexmark events, and yields those that belong to the named stream.
func auctionEvents(name nexmark.Stream, events int) iter.Seq[api.StreamMessage] {
	return func(yield func(api.StreamMessage) bool) {
		g := nexmark.New(1, firstEventTimeMs, auctionRate)
		for i := range events + 2*burstEvents {
			e := g.Next()
			if i >= events {
				e.Time += int64(1+(i-events)/burstEvents) * burstGapMs
			}
			if e.Stream == name && !yield(api.StreamMessage{JSON: true, EventTime: e.Time, Payload: e.JSON()}) {
				return
			}
		}
	}
}

// nexmarkThroughServer measures each Nexmark query from its input streams to its committed results.
func nexmarkThroughServer(l *location, o Options) (r Result, err error) {
	r.Name = "nexmark-server"
	counts := map[string]int{}
	for _, name := range auctionStreams {
		if counts[string(name)], err = publishAll(l.service, string(name), auctionEvents(name, o.Documents)); err != nil {
			return r, err
		}
	}
	for _, q := range nexmark.Queries() {
		plan, err := q.Compile()
		if err != nil {
			return r, err
		}
		events := 0
		for _, input := range plan.Inputs {
			events += counts[input.Name]
		}
		time.Sleep(o.Warmup) // so that the compaction of earlier writes is not measured
		seconds, info, err := backfill(l.service, q.Name, q.Text, events)
		if err != nil {
			return r, err
		}
		r.set(q.Name+"_events_per_core_second", float64(events)/seconds)
		r.set(q.Name+"_cpu_seconds", seconds)
		r.set(q.Name+"_rows", float64(info.Counts.Rows))
	}
	return r, nil
}

// eventFiles writes the input for other systems, one JSON Lines file per stream: the events of keyedJob, and a third as many Nexmark events.
func eventFiles(o Options) (r Result, err error) {
	r.Name = "event-files"
	if o.Dir == "" || o.Keys < 1 {
		return r, errors.New("name a folder with --data, and at least one key with --keys")
	}
	err = errors.Join(os.MkdirAll(o.Dir, 0o755), writeEvents(filepath.Join(o.Dir, readingsStream), readings(o.Documents, o.Keys)))
	for _, name := range auctionStreams {
		err = errors.Join(err, writeEvents(filepath.Join(o.Dir, string(name)), auctionEvents(name, o.Documents/3)))
	}
	return r, err
}

func writeEvents(path string, messages iter.Seq[api.StreamMessage]) error {
	file, err := os.Create(path + ".jsonl")
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	for m := range messages {
		_, _ = w.Write(append(m.Payload, '\n')) // Flush returns the error
	}
	return errors.Join(w.Flush(), file.Close())
}
