package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

// The command pipeline show prints the number of messages in the pipeline's fault (dead-letter) stream.
func TestPipelineShowCountsFaultsOfSinks(t *testing.T) {
	t.Parallel()
	// The second reply is that of an older location, or for a caller who may not read the stream.
	for _, reply := range []string{`{"faultStream":"p-faults","faults":0,"faultMessages":2}`, `{"faultStream":"p-faults","faults":2}`} {
		var p client.Pipeline
		if err := json.Unmarshal([]byte(reply), &p); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if showPipeline(&out, &p); !strings.Contains(out.String(), " 2 faults are in p-faults") {
			t.Errorf("%s is shown as %q", reply, out.String())
		}
	}
}
