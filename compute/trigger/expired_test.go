package trigger_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// HTTP requests that expire in a function's outbox stream before they are sent are reported in its fault (dead-letter) stream.
func TestExpiredRequestsAreAFault(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.createStream(api.StreamInfo{Name: "f-requests", Retention: time.Minute})
		l.deploy(functions.DeployRequest{Name: "f", Hosts: []string{"127.0.0.1"}}, copyToOut)
		for _, requests := range [][]string{{`{}`, `{}`}, {`{}`}} {
			time.Sleep(time.Second)
			l.stop()
			l.streams.Stop() // it would keep the requests in memory
			l.publish("f-requests", requests...)
			time.Sleep(13 * time.Minute) // an idle fabric deletes messages every ten minutes
			l.expect("f-requests", "")
			l.streams = partition.Start(partition.Config{Clock: env.Real().Clock, Rand: env.Real().Rand})
			l.Cleanup(l.streams.Stop)
			l.start()
		}
		time.Sleep(61 * time.Second)
		if got := l.messages("f-faults"); len(got) != 2 || !strings.Contains(got[0], `"expired":2`) || !strings.Contains(got[1], `"expired":1`) {
			l.Errorf("the faults are %q", got)
		}
		record := func() []byte {
			synctest.Wait()
			v := l.fabric.View()
			defer func() { _ = v.Close() }()
			data, _, err := l.fabric.Streams().Record(v, "function/expired/f")
			l.check(err)
			return data
		}
		// The record holds its format version, the name and ID of the outbox's subscription, and the number of requests reported so far.
		if !regexp.MustCompile(`^1 function:f:\w+ \S+ 3$`).Match(record()) {
			l.Errorf("the record is %q", record())
		}
		l.check(functions.Of(l.service).Drop(l.Context(), l.rootCall(), "f"))
		if time.Sleep(time.Second); record() != nil {
			l.Error("the record is left")
		}
	})
}
