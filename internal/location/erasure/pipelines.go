package erasure

import (
	"cmp"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
)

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

// withoutUndelivered restricts an erasure to the subjects whose purge deletes no undelivered value of others, and adds the rest to held.
func withoutUndelivered(f *fabric.Fabric, e fabric.Erasure, held map[string]string) (_ fabric.Erasure, waitsFor string, err error) {
	e.IsUnlisted = pipelinerunner.IsUnlisted
	problems, err := pipelinerunner.Undelivered(f, e)
	ofFunctions, functionsErr := trigger.Undelivered(f, e)
	maps.Copy(held, ofFunctions)
	maps.Copy(held, problems)
	e.Subjects = slices.DeleteFunc(e.Subjects, func(hash string) bool {
		waitsFor = cmp.Or(held[hash], waitsFor)
		return held[hash] != ""
	})
	return e, waitsFor, cmp.Or(err, functionsErr)
}
