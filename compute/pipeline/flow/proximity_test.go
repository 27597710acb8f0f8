package flow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

const nearQuery = "INSERT INTO o SELECT k, proximityWith FROM s#geo:proximity(k, v, 0, 1000);"

func TestProximityComparesAllObjectsOfAPartition(t *testing.T) {
	t.Parallel()
	for program, want := range map[string]string{
		nearQuery: `o{"k":2,"proximityWith":"1"} o{"k":3,"proximityWith":"1"} o{"k":3,"proximityWith":"2"}`,
		"PARTITION WITH (p OF s) BEGIN " + nearQuery + " END;": `o{"k":3,"proximityWith":"1"}`,
	} {
		plan := compile(t, "CREATE STREAM s (p LONG, k LONG, v LONG); "+program)
		if plan.Program.Placement != pipeline.SingleLocation {
			t.Errorf("%s has the placement %s", program, plan.Program.Placement)
		}
		rows := newCellRun(t, plan, nil).do(endOfTime, event(1, `{"p":1,"k":1,"v":0}`), event(2, `{"p":2,"k":2,"v":0}`), event(3, `{"p":1,"v":0}`), event(4, `{"p":1,"k":3,"v":0}`))
		if got := strings.Join(rows, " "); got != want {
			t.Errorf("%s gives %s, want %s", program, got, want)
		}
	}
}

// If these bytes change, the stored cells need a new version.
func TestCellsOfProximityKeepTheirFormat(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, "CREATE STREAM s (k STRING, v LONG); "+nearQuery), nil)
	run.do(0, event(1, `{"k":"a","v":7}`), event(2, `{"k":"b","v":7}`))
	var got string
	err := run.store.Memory.Scan(nil, []byte{0xff}, false, func(key, cell []byte) bool {
		got += fmt.Sprintf(" %s=%s", key, cell)
		return true
	})
	const want = " \x01wg\x00\x00\"a\"\x00=\x017\x010 \x01wg\x00\x00\"b\"\x00=\x017\x010 \x01wn\x00\x00\"a\"\x00\"b\"\x00= \x01wn\x00\x00\"b\"\x00\"a\"\x00="
	if err != nil || got != want {
		t.Errorf("the cells are %q, %v", got, err)
	}
}
