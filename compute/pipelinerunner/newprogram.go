package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// CheckNewProgram refuses a new or changed program that would not do what it says in this fabric. previous is nil for a new pipeline.
func CheckNewProgram(f *fabric.Fabric, previous *Definition, program *pipeline.Program) error {
	if err := program.CheckDeploy(); err != nil {
		return errcode.Fail(errcode.PipelineInvalid, "%v", err)
	}
	if mismatches := TargetMismatches(f, previous, program); len(mismatches) > 0 {
		return errcode.Fail(errcode.PipelineInvalid, "%s", mismatches[0])
	}
	return nil
}

// TargetMismatches describes the existing outputs that lack a property which the program declares. deployed may be nil.
func TargetMismatches(f *fabric.Fabric, deployed *Definition, program *pipeline.Program) (mismatches []string) {
	for _, s := range program.Streams {
		coll, exists := FindTarget(f, deployed.Resolve(f, s))
		switch {
		case !exists || !s.Output || s.Sink.Kind != "":
		case s.Local && !coll.Local:
			mismatches = append(mismatches, "the program declares "+s.Target+" as local, but it exists and is replicated: choose another name, or declare it as global")
		case s.Purged && !expiresPeriods(coll):
			mismatches = append(mismatches, "the collection "+s.Target+" exists, and would keep its periods beyond their retention: create a ttl index of 0 seconds on its field expireAt")
		}
	}
	if mismatch := replicatedInput(f, deployed, program); mismatch != "" {
		mismatches = append(mismatches, mismatch)
	}
	return mismatches
}

func expiresPeriods(coll *fabric.Collection) bool {
	return coll.Expires || slices.ContainsFunc(coll.Indexes, func(index schema.Index) bool {
		return index.Type == schema.TTL && slices.Equal(index.Fields, []string{"expireAt"})
	})
}
