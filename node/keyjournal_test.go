package node

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

func TestKeyJournalRecallsLiveRecordsOfEarlierProcesses(t *testing.T) {
	t.Parallel()
	records := newRegistry(memory.New(memory.Options{}))
	for i, step := range []struct {
		at         time.Duration
		want, save string
	}{
		{0, "", "fra"},
		{10 * time.Minute, "fra", "lon"},
		{11 * time.Minute, "lon", ""},
		{26 * time.Minute, "", ""},
		{time.Hour, "", "fra"},
		{0, "", ""}, // the last Save has deleted the old records
	} {
		e := env.Real()
		e.Clock = env.Offset(e.Clock, step.at.Milliseconds())
		j, err := openKeyJournal(records, e)
		if err != nil {
			t.Fatal(err)
		}
		if got, _, err := j.Recall(1); got != step.want || err != nil {
			t.Errorf("step %d: got %q, %v; want %q", i, got, err, step.want)
		}
		if step.save == "" {
			continue
		}
		if err := j.Save(t.Context(), 1, step.save, 15*time.Minute); err != nil {
			t.Fatal(err)
		}
		if got, _, err := j.Recall(1); got != "" || err != nil {
			t.Errorf("step %d: after its own Save: %q, %v", i, got, err)
		}
	}
}
