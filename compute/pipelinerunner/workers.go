package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
)

// replicatedInput describes an input that feeds a global output as a local stream, but is replicated. Each location would then write the
// rows of all. It returns "" if there is none. deployed may be nil.
func replicatedInput(f *fabric.Fabric, deployed *Definition, program *pipeline.Program) string {
	if program.Placement != pipeline.Everywhere || !program.NeedsWorkers {
		return ""
	}
	for _, input := range program.Streams {
		if coll, exists := f.FindStream(deployed.Resolve(f, input).Target); !input.Input || !exists || coll.Local {
			continue
		}
		for _, s := range program.Streams {
			if s.Output && !s.Local && s.Sink.Kind == "" && program.Feeds(input, s) {
				return "the program declares " + input.Target + " as local, but it is replicated, so each location would write its rows to " + s.Target + ": declare it as global"
			}
		}
	}
	return ""
}
