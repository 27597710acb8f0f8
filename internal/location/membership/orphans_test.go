package membership

import (
	"encoding/json"
	"testing"
)

func TestOrphanReportKeepsItsFormat(t *testing.T) {
	t.Parallel()
	const sample = `{"at":1000,"streams":[{"stream":"orders","publisher":"ams","messages":3,"readers":["mail"]}],"counted":"s","checked":[2]}`
	var report orphanReport
	if err := json.Unmarshal([]byte(sample), &report); err != nil {
		t.Fatal(err)
	}
	if stored, err := json.Marshal(report); err != nil || string(stored) != sample {
		t.Errorf("the report is stored as %s: %v", stored, err)
	}
}
