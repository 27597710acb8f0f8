package pipelinerunner

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// With the placement "everywhere", each location processes all messages as one partition. It stores the checkpoint (record) in
// the unreplicated collection reserved.PipelineStates, as {"name": NAME, "state": BASE64} under the id of the pipeline. The
// entries (cells) of the state are in an unreplicated table.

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

// localTable returns the id of a pipeline's local state table.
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
	doc := value.Object(value.Member{Name: "name", Value: value.String(d.Name)}, value.Member{Name: "state", Value: value.String(base64.StdEncoding.EncodeToString(state))})
	return fabric.NewWrite(fabric.Upsert, reserved.PipelineStates, d.id, doc)
}

// dropLocalStates removes this location's records and cells for pipelines that no longer exist. It first retracts their
// provisional rows (early window results). A non-empty id limits it to one pipeline, because another dropped pipeline may still
// be committing its last transaction.
func dropLocalStates(ctx context.Context, f *fabric.Fabric, id string) error {
	for {
		t, err := nextLocalDrop(f, id)
		if err != nil || len(t.Writes) == 0 {
			return err
		}
		if _, err = f.Commit(ctx, t); err != nil {
			return err
		}
	}
}

// nextLocalDrop returns the next transaction of dropLocalStates, which is empty when nothing is left.
func nextLocalDrop(f *fabric.Fabric, onlyID string) (t fabric.Transaction, err error) {
	v := f.View()
	defer closeView(v)
	all, err := list(v)
	if _, exists := v.Collection(reserved.PipelineStates); !exists || err != nil {
		return t, err
	}
	var failed error
	err = v.Each(reserved.PipelineStates, "", false, func(stored fabric.Document) bool {
		id := strings.TrimSuffix(stored.Key, expiredSuffix)
		if onlyID != "" && id != onlyID || slices.ContainsFunc(all, func(d Definition) bool { return d.id == id }) {
			return true
		}
		if t, failed = retractLocalRows(f, v, &stored); len(t.Writes) == 0 {
			w := fabric.NewWrite(fabric.Remove, reserved.PipelineStates, stored.Key, value.Null())
			w.IgnoreAbsent = true
			t.Writes, t.Cells = []fabric.Write{w}, []fabric.CellsWrite{{Table: localTable(stored.Key), Drop: true}}
		}
		return false
	})
	return t, errors.Join(err, failed)
}
