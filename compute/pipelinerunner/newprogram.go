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

// NeedsOptions reports whether a pipeline of the fabric needs feature.PipelineOptions.
func NeedsOptions(f *fabric.Fabric) (bool, error) {
	all, err := List(f)
	return slices.ContainsFunc(all, func(d Definition) bool {
		program, err := pipeline.Read(d.Text)
		return err == nil && program.NeedsOptions
	}), err
}

// NeedsKafkaRecords reports whether a pipeline of the fabric has Kafka options that need feature.Layouts.
func NeedsKafkaRecords(f *fabric.Fabric) (bool, error) {
	return anyVersion(f, (*pipeline.Program).NeedsKafkaRecords)
}

// NeedsConnectors reports whether a pipeline of the fabric has sources, sinks or mappings that need feature.ReferenceWorkers.
func NeedsConnectors(f *fabric.Fabric) (bool, error) {
	return anyVersion(f, (*pipeline.Program).NeedsConnectors)
}

// anyVersion reports whether a program of the fabric has a property. Earlier programs count, because their sinks may have unsent rows.
func anyVersion(f *fabric.Fabric, has func(*pipeline.Program) bool) (bool, error) {
	all, err := List(f)
	needs := func(text string) bool {
		program, err := pipeline.Read(text)
		return err == nil && has(program)
	}
	return slices.ContainsFunc(all, func(d Definition) bool { return needs(d.Text) || slices.ContainsFunc(d.earlierPrograms(), needs) }), err
}
