package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

func TestOptionsOfAStreamWithoutFieldsAct(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (k STRING, at OBJECT); CREATE STREAM o WITH (key = 'k', event.time = 'at', replication.type = 'local') AS SELECT at, k FROM s;`)
		l.publish("s", `{"k":"a","at":5000}`, `{"k":"b","at":"soon"}`)
		l.advance(time.Second)
		v, out, err := stream.NewLog(l.fabric, "o", "").Open()
		l.check(err)
		defer func() { _ = v.Close() }()
		var got []delivery.Message
		l.check(stream.EachBatch(v, out, 0, 1<<63, func(_ uint64, messages []delivery.Message) bool {
			got = append(got, messages...)
			return true
		}))
		if faults := l.messages("p-faults"); len(got) != 2 || string(got[0].Key) != "a" || got[0].EventTime != 5000 || !out.Local || len(faults) != 1 {
			l.t.Errorf("%d messages, local %t, faults %q", len(got), out.Local, faults)
		}
	})
}

func TestConversionsAndComputedPaths(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (v DOUBLE, kind STRING, doc OBJECT, path STRING);
INSERT INTO o SELECT convert(v, 'text') AS a, cast(v, 'BOOLEAN') AS b, convert(v, 'bigint') AS c, convert(v, kind) AS d, json:getInt(doc, path) AS e FROM s;`)
		l.publish("s", `{"v":2.5,"kind":"integer","doc":{"a":[1,{"b":7}]},"path":"$.a[1].b"}`, `{"v":1,"kind":"colour"}`)
		l.advance(time.Second)
		l.wantMessages("o", `{"a":"2.5","b":true,"c":2,"d":2,"e":7}`)
		if faults := l.messages("p-faults"); len(faults) != 1 {
			l.t.Errorf("the faults are %q", faults)
		}
	})
}

func TestExistingTargetsMustDoWhatTheProgramSays(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createCollection(api.CollectionRequest{Name: "g_HOURS"})
		l.deploy("CREATE STREAM o (v LONG); FROM o INSERT INTO copies") // its readers keep a local o from being separate
		const hourly = " SELECT count() AS n FROM s AGGREGATE EVERY hour"
		for program, want := range map[string]string{
			"CREATE AGGREGATION g WITH (purge.retentionPeriod.hours = '1 day', purge.enable = 'true')" + hourly: "ttl index",
			"CREATE STREAM LOCAL o (v LONG); FROM s INSERT INTO o":                                              "replicated",
		} {
			if _, err := l.tryDeploy("@App:placement('one') CREATE STREAM s (v LONG); " + program); err == nil || !strings.Contains(err.Error(), want) {
				l.t.Errorf("%s: %v", program, err)
			}
		}
		l.deploy("CREATE STREAM s (v LONG); CREATE AGGREGATION g" + hourly)
	})
}
