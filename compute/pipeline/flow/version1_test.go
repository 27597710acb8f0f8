package flow_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// sampleEvents is how many events precede a sample, and how many follow it.
const sampleEvents = 40

// digestRows ignores the order of rows, which earlier versions sorted by the key of PARTITION WITH first.
func digestRows(rows []string) string {
	h := fnv.New64a()
	fmt.Fprint(h, slices.Sorted(slices.Values(rows)))
	return fmt.Sprintf("%d:%x", len(rows), h.Sum64())
}

// version1Samples returns, for each of version1Programs, the state that commit 13e341f3 stored and a digest of the rows that it emitted afterwards.
func version1Samples(t testing.TB) (states [][]byte, digests []string) {
	text, err := os.ReadFile("testdata/version1.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		stored, err := hex.DecodeString(fields[1])
		if err != nil {
			t.Fatal(err)
		}
		states, digests = append(states, stored), append(digests, fields[0])
	}
	return states, digests
}

// Programs resume from states in format version 1, a single record, after conversion to cells (key-value pairs).
func TestResumeFromRecordedVersion1State(t *testing.T) {
	t.Parallel()
	states, digests := version1Samples(t)
	events := mixedEvents(1, 2*sampleEvents)[sampleEvents:]
	for i, program := range version1Programs() {
		plan := compile(t, program)
		pattern := plan.Program.Queries[0].Pattern
		corrected := pattern != nil && pattern.Stages[len(pattern.Stages)-1].AbsentMillis > 0 // on cells, such a pattern sorts its events by time, so its rows differ
		if got := digestRows(newCellRun(t, plan, states[i]).processInRandomSteps(1, events)); (got != digests[i]) != corrected {
			t.Errorf("%s on cells: %s, want %s", program, got, digests[i])
		}
	}
}

// FuzzOpen opens damaged states and headers of all operators.
func FuzzOpen(f *testing.F) {
	var plans []*flow.Plan
	states, _ := version1Samples(f)
	for i, program := range version1Programs() {
		plans = append(plans, compile(f, program))
		f.Add(uint8(i), states[i])
	}
	f.Add(uint8(0), newCellRun(f, plans[0], states[0]).Header())
	f.Fuzz(func(t *testing.T, program uint8, stored []byte) {
		table := state.NewTable(state.NewCache(0), 0)
		table.Begin(&state.Memory{})
		run, err := plans[int(program)%len(plans)].Open(table, stored)
		if errors.Is(err, flow.ErrState) && table.DirtyBytes() > 0 {
			t.Error("a refused state has left cells")
		}
		if err == nil {
			runStep(run, endOfTime, mixedEvents(2, 5)...)
		}
	})
}
