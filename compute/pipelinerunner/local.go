package pipelinerunner

import (
	"context"
	"encoding/base64"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// With the placement "everywhere", each location processes all messages as one partition. It stores the state in the local
// collection reserved.PipelineStates, as {"state": BASE64} under the id of the pipeline.

// openLocal resumes a pipeline with the placement "everywhere".
func (r *pipelineRun) openLocal(ctx context.Context) (*partitionRun, error) {
	if err := reserved.Ensure(ctx, r.Fabric, reserved.PipelineStates); err != nil {
		return nil, err
	}
	v := r.Fabric.View()
	state, err := r.program.def.localState(v)
	if closeView(v); err != nil {
		return nil, err
	}
	return r.resumePartition(nil, state)
}

// localState returns the state that a pipeline has stored at this location, or nil.
func (d *Definition) localState(v *fabric.View) ([]byte, error) {
	if _, exists := v.Collection(reserved.PipelineStates); !exists {
		return nil, nil
	}
	stored, found, err := v.Get(reserved.PipelineStates, d.id)
	if err != nil || !found {
		return nil, err
	}
	doc, err := stored.Value()
	if err != nil {
		return nil, err
	}
	return fabric.StateIn(doc)
}

func (d *Definition) localStateWrite(state []byte) fabric.Write {
	doc := value.Object(value.Member{Name: "state", Value: value.String(base64.StdEncoding.EncodeToString(state))})
	return fabric.NewWrite(fabric.Upsert, reserved.PipelineStates, d.id, doc)
}

// DeleteLocalState removes the state that a pipeline has stored at this location.
func (d *Definition) DeleteLocalState(ctx context.Context, f *fabric.Fabric) error {
	if _, exists := f.Collection(reserved.PipelineStates); !exists || d.id == "" {
		return nil
	}
	w := fabric.NewWrite(fabric.Remove, reserved.PipelineStates, d.id, value.Null())
	w.IgnoreAbsent = true
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	return err
}
