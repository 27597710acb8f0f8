package pipelinerunner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// Unread messages of a pipeline's second input are kept beyond their retention, both before its first read and after a stored position.
func TestEveryInputHoldsRetention(t *testing.T) {
	t.Parallel()
	const retention = time.Minute
	for _, placement := range []string{"origin", "key", "everywhere"} {
		atLocation(t, func(l *location) {
			_, err := api.StreamsOf(l.service).Create(l.t.Context(), l.rootCall(), api.StreamInfo{Name: "b", Retention: retention})
			l.check(err)
			l.deploy(fmt.Sprintf(`@App:placement('%s') CREATE STREAM a (x LONG); CREATE STREAM b (x LONG); CREATE STREAM %s out (x LONG);
				INSERT INTO out SELECT x FROM a; INSERT INTO out SELECT x FROM b;`, placement, map[bool]string{true: "LOCAL"}[placement == "everywhere"]))
			for _, message := range []string{`{"x":1}`, `{"x":2}`} {
				l.stop()
				l.publish("b", message)
				l.advance(retention + 20*time.Second)
				l.wantMessages("b", message)
				l.start()
				l.advance(30 * time.Second)
				l.wantMessages("b", "")
			}
			l.wantMessages("out", `{"x":1} {"x":2}`)
			if n := l.info().Missed; n != 0 {
				l.t.Errorf("%s: %d messages count as missed", placement, n)
			}
		})
	}
}

func TestMissedMessagesOfEveryInputAreCounted(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"origin", "key", "everywhere"} {
		atLocation(t, func(l *location) {
			for _, name := range []string{"a", "b"} {
				_, err := api.StreamsOf(l.service).Create(l.t.Context(), l.rootCall(), api.StreamInfo{Name: name, Retention: 10 * time.Second})
				l.check(err)
			}
			l.stop()
			l.deploy(fmt.Sprintf(`@App:placement('%s') CREATE STREAM a (x LONG); CREATE STREAM b (x LONG); CREATE STREAM %s out (x LONG);
				INSERT INTO out SELECT x FROM a; INSERT INTO out SELECT x FROM b;`, placement, map[bool]string{true: "LOCAL"}[placement == "everywhere"]))
			l.publish("a", `{"x":1}`)
			l.publish("b", `{"x":2}`, `{"x":3}`)
			l.advance(12 * time.Minute) // an idle fabric deletes messages every ten minutes
			l.start()
			l.advance(10 * time.Second)
			l.wantMessages("out", "")
			if n := l.info().Missed; n != 3 {
				l.t.Errorf("%s: %d messages count as missed, want 3", placement, n)
			}
		})
	}
}
