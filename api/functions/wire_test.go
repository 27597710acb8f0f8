package functions

import (
	"encoding/json"
	"testing"
)

func TestReadsRefusalsAndScheduledWorkOfVersion1(t *testing.T) {
	t.Parallel()
	var got struct {
		Report report
		Stats  Stats
	}
	const sample = `{"Report":{"Failure":"refused with 409: low","Refused":true},
		"Stats":{"Failed":2,"Refused":1,"Backlog":5,"Delayed":3,"Timers":4,"Partitions":[{"Name":"fra","Backlog":5,"Delayed":3}]}}`
	if err := json.Unmarshal([]byte(sample), &got); err != nil {
		t.Fatal(err)
	}
	sum := got.Stats
	sum.add("eu", true, got.Stats)
	sum.add("us", false, got.Stats) // its calls are counted by its own location
	if !got.Report.Refused || sum.Refused != 2 || sum.Delayed != 9 || sum.Timers != 12 || sum.Partitions[2].Delayed != 3 {
		t.Errorf("read %+v, and added up to %+v", got, sum)
	}
}
