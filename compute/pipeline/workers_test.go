package pipeline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

func TestInferredPlacementOfANativeProgramNeedsWorkers(t *testing.T) {
	t.Parallel()
	const text = "CREATE STREAM LOCAL s (v LONG); CREATE TABLE LOCAL t (v LONG); FROM s INSERT INTO t"
	for annotation, want := range map[string]bool{"": true, "@App:placement('everywhere') ": false} {
		if p, err := pipeline.Read(annotation + text); err != nil || p.NeedsWorkers != want {
			t.Errorf("with %q: %v, want NeedsWorkers to be %t", annotation, err, want)
		}
	}
}

func TestWholeDocumentsNeedTheReferenceRules(t *testing.T) {
	t.Parallel()
	const text = "CREATE SOURCE s WITH (type = 'database') (_json STRING); FROM s INSERT INTO o"
	for annotation, want := range map[string]bool{"": false, "@App:rules('reference') ": true} {
		if p, err := pipeline.Read(annotation + text); err != nil || p.Streams[0].WholeDocument != want {
			t.Errorf("with %q: %v, want WholeDocument to be %t", annotation, err, want)
		}
	}
}

func TestSourceCannotReadTheObjectsOfItsSink(t *testing.T) {
	t.Parallel()
	const bucket = "type = 's3', endpoint.url = 'https://objects.example', bucket.name = 'plant'"
	for prefix, loops := range map[string]bool{"": true, "out/": true, "in/": false, "output": false} {
		_, err := pipeline.Read(fmt.Sprintf(`@App:name('p') CREATE SOURCE s WITH (%s, object.path = '%s') (v LONG);
			CREATE SINK o WITH (%[1]s, object.path = 'out') (v LONG); FROM s INSERT INTO o`, bucket, prefix))
		if (err != nil) != loops || loops && !strings.Contains(err.Error(), "without end") {
			t.Errorf("the prefix %q gives %v", prefix, err)
		}
	}
}
