package flow_test

import (
	"encoding/hex"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/state"
)

// TestResumeFromRecordedVersion2State resumes from recorded states in format version 2: a header and cells (key-value pairs). Each line of the
// file has a program, a digest of the rows that followed, the header, and the keys and values of the cells.
func TestResumeFromRecordedVersion2State(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/version2.txt")
	if err != nil || len(text) == 0 {
		t.Fatal("no samples:", err)
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "|")
		program, want, stored := fields[0], fields[1], make([][]byte, len(fields)-2)
		for i := range stored {
			if stored[i], err = hex.DecodeString(fields[2+i]); err != nil {
				t.Fatal(err)
			}
		}
		var changes state.Changes
		for cell := range slices.Chunk(stored[1:], 2) {
			changes.Cells = append(changes.Cells, state.Cell{Key: cell[0], Value: cell[1]})
			changes.Bytes += int64(len(cell[0]) + len(cell[1]))
		}
		run := newCellRun(t, compile(t, program), nil)
		run.store.Apply(changes)
		run.open(stored[0])
		if got := digestRows(run.do(endOfTime, mixedEvents(1, 2*sampleEvents)[sampleEvents:]...)); got != want {
			t.Errorf("%s: %s, want %s", program, got, want)
		}
	}
}
