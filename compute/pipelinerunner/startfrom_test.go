package pipelinerunner

import (
	"testing"

	"github.com/selvedge-db/selvedge/stream"
)

func TestEachSourceHasItsInitialPosition(t *testing.T) {
	t.Parallel()
	plan, err := Compile(`CREATE SOURCE a WITH (subscription.initial.position = 'Latest') (v LONG);
CREATE SOURCE b WITH (subscription.initial.position = 'Earliest') (v LONG); CREATE SOURCE c (v LONG);
FROM a INSERT INTO o; FROM b INSERT INTO o; FROM c INSERT INTO o;`)
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{"a": stream.FromLatest, "b": stream.FromEarliest, "c": stream.FromEarliest} {
		if got := StartFrom(plan, input); got != want {
			t.Errorf("%s starts from %s, want %s", input, got, want)
		}
	}
}
