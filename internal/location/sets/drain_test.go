package sets

import (
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestStoredDrainAndRemoval(t *testing.T) {
	t.Parallel()
	const sample = `{"name":"fra.b","id":"00ff","draining":true}`
	doc, err := value.Parse([]byte(sample), value.Limits{Bytes: len(sample)})
	record := RecordOf(doc)
	if err != nil || !record.Draining || string(removedSetKey(record.ID)) != "nS00ff" {
		t.Errorf("%+v, %v", record, err)
	}
	if _, written := record.document("fra.b").Get("draining"); written {
		t.Error("a set that announces itself could undo an operator's drain")
	}
}
