package pipelinerunner

import (
	"fmt"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// CheckSinks refuses an http sink that could never send a row. Compile does not check this, because a stored program with such a sink must still run.
func CheckSinks(program *pipeline.Program) error {
	for _, s := range program.Streams {
		if !s.Output || s.Sink.Kind != pipeline.ToHTTP {
			continue
		}
		row := value.Object()
		for _, f := range s.Fields {
			row = row.With(f.Name, value.String("1"))
		}
		if _, err := sinkRequest(s, row, nil); err != nil {
			return fmt.Errorf("the sink %s cannot send any row: %w", s.Name, err)
		}
	}
	return nil
}
