package pipelinerunner_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// Rows that expire in a sink's outbox stream before they are sent are reported in the pipeline's fault (dead-letter) stream.
func TestExpiredRowsOfTheOutboxAreAFault(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{false, true} {
		atLocation(t, func(l *location) {
			_, err := api.StreamsOf(l.service).Create(l.t.Context(), l.rootCall(), api.StreamInfo{Name: "p-http", Retention: time.Minute, Local: local})
			l.check(err)
			l.deploy(querySink)
			for _, rows := range [][]string{{`{}`, `{}`}, {`{}`}} {
				l.advance(time.Second)
				l.stop()
				l.streams.Stop() // it would keep the rows in memory
				l.publish("p-http", rows...)
				l.advance(13 * time.Minute) // an idle fabric deletes messages every ten minutes
				l.wantMessages("p-http", "")
				l.streams = partition.Start(partition.Config{Clock: env.Real().Clock, Rand: env.Real().Rand})
				l.start()
			}
			l.advance(61 * time.Second)
			l.awaitMessages("p-faults", `"expired":2`, `"expired":1`)
			l.dropPipeline()
			if l.advance(time.Second); l.countDocuments(reserved.PipelineStates) > 0 {
				l.t.Error("the count of expired rows is still stored after the drop")
			}
		})
	}
}
