package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

func (l *location) publishDelayed(name, payload string, delay time.Duration) {
	l.t.Helper()
	message := api.StreamMessage{Key: "k", Payload: []byte(payload), JSON: true, Due: time.Now().Add(delay).UnixMilli()}
	_, err := api.StreamsOf(l.service).Publish(l.t.Context(), l.rootCall(), name, []api.StreamMessage{message})
	l.check(err)
}

// A delayed message holds back no other, survives a restart and a deployment, and counts in the window of its due time.
func TestDelayedMessagesWaitUntilTheyAreDue(t *testing.T) {
	t.Parallel()
	for _, placement := range []string{"origin", "key", "one"} {
		atLocation(t, func(l *location) {
			program := `@App:language('2') @App:placement('` + placement + `') CREATE STREAM s (v LONG); FROM s INSERT INTO o;`
			l.deploy(program)
			l.publishDelayed("s", `{"v":1}`, time.Minute)
			l.publishDelayed("s", `{"v":"text"}`, time.Minute)
			l.publish("s", `{"v":2}`)
			l.advance(20 * time.Second)
			l.stop()
			l.start()
			l.deploy(`CREATE STREAM t (v LONG); FROM t INSERT INTO other;` + program + `INSERT INTO sums SELECT sum(v) AS v FROM s WINDOW TUMBLING_TIME(1 sec);`)
			l.advance(39 * time.Second)
			l.wantMessages("o", `{"v":2}`)
			l.advance(2 * time.Second)
			l.wantMessages("o", `{"v":2} {"v":1}`)
			l.advance(10 * time.Second)
			l.wantMessages("sums", `{"v":1}`)
			if faults := l.messages("p-faults"); len(faults) != 1 || !strings.Contains(faults[0], `"key":"k","value":{"v":"text"}`) {
				l.t.Errorf("the faults are %q", faults)
			}
		})
	}
}
