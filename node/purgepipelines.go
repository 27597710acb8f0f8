package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// pipelinesTimeout limits for how long the messages of an erased subject stay readable for the sake of pipelines.
const pipelinesTimeout = 5 * time.Second

// awaitPipelines gives pipelines a moment to search their state while the subjects' messages exist, by which they recognize the
// values that an older version has stored.
func (p regionPurger) awaitPipelines(ctx context.Context, hashes []string) {
	ctx, cancel := context.WithTimeout(ctx, pipelinesTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		holdups, err := pipelinerunner.Holdups(p.fabric, hashes)
		maps.DeleteFunc(holdups, func(_ string, h pipelinerunner.Holdup) bool { return h.Undecided })
		if err != nil || len(holdups) == 0 || env.Sleep(ctx, p.files.clock, purgeRetry().Delay(attempt)) != nil {
			return // the purge checks again, and reports the error
		}
	}
}

// withoutHeldSubjects returns the subjects that have left the state of all pipelines and migrations, and what one of the others waits for.
func withoutHeldSubjects(f *fabric.Fabric, hashes []string) (free []string, waitsFor string, err error) {
	holdups, err := pipelinerunner.Holdups(f, hashes)
	migrations, cursorErr := applylock.MigrationsAt(f, hashes)
	free = slices.DeleteFunc(slices.Clone(hashes), func(hash string) bool {
		h, held := holdups[hash]
		if held {
			waitsFor = h.String()
		} else if name := migrations[hash]; name != "" {
			held, waitsFor = true, "migration "+name+" has stopped with the data subject in its cursor: apply it again"
		}
		return held
	})
	return free, waitsFor, cmp.Or(err, cursorErr)
}
