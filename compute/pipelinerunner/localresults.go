package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
)

// LocalResults returns those erased subjects of a region that a pipeline may still have in the local state of another member, each
// with the problem for its receipt. erasedMs has the times of the erasures.
//
// A result of several subjects stays in the state until it is emitted. No member sees the local state of another, so it cannot tell
// whether such a message is still to come.
func LocalResults(f *fabric.Fabric, erasedMs map[string]int64) (map[string]string, error) {
	if len(erasedMs) == 0 || len(f.Status().Members.Remaining()) < 2 {
		return nil, nil
	}
	all, err := ListInherited(f)
	held := map[string]string{}
	for i := range all {
		d := &all[i]
		if !d.Scope.Regional() || !d.keepsResultsLocally() {
			continue
		}
		for hash, ms := range erasedMs {
			if d.createdMs() <= ms {
				held[hash] = "pipeline " + d.Name + ": its local state at other locations may have results of several subjects, which may include the data subject's; " +
					"drop it and deploy it again, and without @App:state('local') to spare later erasures this wait"
			}
		}
	}
	return held, err
}

func (d *Definition) keepsResultsLocally() bool {
	return slices.ContainsFunc(append(d.earlierPrograms(), d.Text), func(text string) bool {
		program, err := pipeline.Read(text)
		return err == nil && program.LocalState && storesWindowResults(program)
	})
}
