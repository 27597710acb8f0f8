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
		})
	}
}
