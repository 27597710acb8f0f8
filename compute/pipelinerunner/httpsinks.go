package pipelinerunner

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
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

func needsWebhooks(program *pipeline.Program) bool {
	return slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool { return s.Sink.Secret != "" || s.Sink.KeyField != "" })
}

// HasWebhookSink reports whether a pipeline of the fabric needs feature.Webhooks.
func HasWebhookSink(f *fabric.Fabric) (bool, error) {
	all, err := List(f)
	return slices.ContainsFunc(all, func(d Definition) bool {
		program, err := pipeline.Read(d.Text)
		return err == nil && needsWebhooks(program)
	}), err
}
