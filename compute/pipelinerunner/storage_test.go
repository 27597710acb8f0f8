package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

func TestStateGrowthBlocksAtTenantStorageLimit(t *testing.T) {
	t.Parallel()
	checkBlocksAtStorageLimit(t, "INSERT INTO b SELECT k, count() AS n FROM a GROUP BY k;")
}

func TestTableWritesBlockAtTenantStorageLimit(t *testing.T) {
	t.Parallel()
	checkBlocksAtStorageLimit(t, "CREATE TABLE b (k LONG); INSERT INTO b SELECT k FROM a;")
}

func checkBlocksAtStorageLimit(t *testing.T, statements string) {
	atLocation(t, func(l *location) {
		l.deploy("CREATE STREAM a (k LONG); " + statements)
		l.publish("a", `{"k":1}`)
		l.advance(15 * time.Second)
		l.service.MeasureTenants()
		l.limits.Store(&api.TenantLimits{StoredBytes: 1})
		l.publish("a", `{"k":2}`)
		l.advance(15 * time.Second)
		if info := l.info(); info.Backlog != 1 || !strings.Contains(info.BlockedReason, "stored-bytes") {
			l.t.Errorf("beyond the limit: %+v", info)
		}
		l.limits.Store(nil)
		l.advance(time.Minute)
		if info := l.info(); info.Counts.Rows != 2 || info.Counts.Faults != 0 || info.BlockedReason != "" {
			l.t.Errorf("without the limit: %+v", info)
		}
	})
}
