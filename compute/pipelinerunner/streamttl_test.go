package pipelinerunner_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// TestStoredTTLOfAllStreams reads samples of the two stored TTLs, and creates the streams of a pipeline with them.
func TestStoredTTLOfAllStreams(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		for collection, sample := range map[string]string{"_system.streamttl": `{"seconds":3600}`, "_system.localstreamttl": `{"seconds":60}`} {
			l.check(reserved.Ensure(l.t.Context(), l.fabric, collection))
			_, err := l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, "ttl", parse(sample))}})
			l.check(err)
		}
		streams := api.StreamsOf(l.service)
		for kind, want := range map[api.StreamKind]time.Duration{api.AnyStream: time.Hour, api.LocalStream: time.Minute} {
			if got, err := streams.TTL(l.t.Context(), l.rootCall(), kind); err != nil || got != want {
				l.t.Errorf("the TTL of the kind %v is %s, %v; want %s", kind, got, err, want)
			}
		}
		l.deploy("CREATE STREAM s (v LONG); INSERT INTO out SELECT v FROM s;")
		all, err := streams.List(l.t.Context(), l.rootCall())
		l.check(err)
		retentions := map[string]time.Duration{}
		for _, info := range all {
			retentions[info.Name] = info.Retention
		}
		if retentions["out"] != time.Hour {
			l.t.Errorf("the retentions are %v", retentions)
		}
	})
}
