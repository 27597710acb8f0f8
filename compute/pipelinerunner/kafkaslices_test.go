package pipelinerunner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// The test writes the source's inbox as its link would. One Kafka partition is 30 seconds behind, and mostly has another key.
func TestSilentSliceWaitsForASlowKafkaPartition(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`@App:name('p') @App:idle('5 sec') @App:placement('key')
CREATE SOURCE k WITH (type = 'kafka', bootstrap.servers = '127.0.0.1:21699', topic.list = 'in', event.time = 'at') (id STRING, at LONG);
INSERT INTO o SELECT count() AS n FROM k[id == 'a'] WINDOW TUMBLING_TIME(2 sec) GROUP BY id;`)
		send := func(key string, at, lead int64) {
			m := api.StreamMessage{Key: key, JSON: true, Payload: fmt.Appendf(nil, `{"id":%q,"at":%d}`, key, at),
				Properties: parse(fmt.Sprintf(`{"selvedge-lead":"%d"}`, lead))}
			_, err := api.StreamsOf(l.service).Publish(l.t.Context(), l.rootCall(), "p-k-inbox", []api.StreamMessage{m})
			l.check(err)
			l.advance(time.Second)
		}
		start := time.Now().UnixMilli()
		send("a", start, 30_000)
		for behind := int64(29); behind > 0; behind-- {
			send("b", start-1000*behind, 0)
			if behind == 10 {
				l.stop()
				l.start()
				l.advance(time.Second)
			}
		}
		send("a", start, 0)
		l.advance(time.Minute)
		l.wantMessages("o", `{"n":2}`)
	})
}
