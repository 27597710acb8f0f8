package pipelinerunner

import (
	"context"
	"encoding/base64"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// With the placement "everywhere", each location processes all messages as one partition. It stores the record in the local
// collection reserved.PipelineStates, as {"state": BASE64} under the id of the pipeline, and its cells in a local table.

// openLocal resumes a pipeline with the placement "everywhere".
func (r *pipelineRun) openLocal(ctx context.Context) (*partitionRun, error) {
	if err := reserved.Ensure(ctx, r.Fabric, reserved.PipelineStates); err != nil {
		return nil, err
	}
	v, err := r.inputView()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	stored, err := r.program.def.localState(v)
	if err != nil {
		return nil, err
	}
	processor, err := NewProcessor(v, r.core.Streams().Tables(), r.program, partition.Whole(), nil, stored)
	return &partitionRun{pipelineRun: r, processor: processor, record: stored}, err
}

// localTable identifies the cells of the pipeline with an id.
func localTable(id string) fabric.TableID { return fabric.LocalTable("pipeline/" + id) }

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

// dropLocalStates removes the records and cells that this location has of pipelines which no longer exist.
func dropLocalStates(ctx context.Context, f *fabric.Fabric) error {
	v := f.View()
	defer closeView(v)
	all, err := list(v)
	if _, exists := v.Collection(reserved.PipelineStates); !exists || err != nil {
		return err
	}
	var t fabric.Transaction
	err = v.Each(reserved.PipelineStates, "", false, func(stored fabric.Document) bool {
		if id := stored.Key; !slices.ContainsFunc(all, func(d Definition) bool { return d.id == id }) {
			w := fabric.NewWrite(fabric.Remove, reserved.PipelineStates, id, value.Null())
			w.IgnoreAbsent = true
			t.Writes, t.Cells = append(t.Writes, w), append(t.Cells, fabric.CellsWrite{Table: localTable(id), Drop: true})
		}
		return true
	})
	if err == nil && len(t.Writes) > 0 {
		_, err = f.Commit(ctx, t)
	}
	return err
}
