package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/batched"
)

func TestBatchedQueriesOfVersion1(t *testing.T) {
	t.Parallel()
	for stored, into := range map[string]any{
		`{"id":"a","owner":"b","digest":"c","source":"d","sourceId":"1","scopes":["eu"],"location":"fra","now":2,"blocksMoves":true,"awaitsMoves":true,"cancelled":true}`: new(batched.Job),
		`{"state":"running","scanned":1,"total":2,"written":3,"ignored":4,"sourceId":"6","next":"a","last":"z","fits":5}`:                                                 new(batched.Checkpoint),
	} {
		err := json.Unmarshal([]byte(stored), into)
		if again, _ := json.Marshal(into); err != nil || string(again) != stored {
			t.Errorf("%s is read as %s: %v", stored, again, err)
		}
	}
	// Gob matches the fields of batchedCall by name.
	for sent, names := range map[reflect.Type]string{
		reflect.TypeFor[batchedTask](): "Job Text Bind BatchSize FailOnWarning Spans Settle Documents Time",
		reflect.TypeFor[batched.Job](): "Digest Source SourceID NowMs Cancelled",
		reflect.TypeFor[batchedPart](): "BatchedReply Progress State Scanned Total Written Ignored Warnings Documents Time",
	} {
		for name := range strings.FieldsSeq(names) {
			if _, ok := sent.FieldByName(name); !ok {
				t.Errorf("%s has lost the field %s", sent, name)
			}
		}
	}
}
