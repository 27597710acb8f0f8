package pipelinerunner

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A pipeline is a stream-processing program. Usually each input message is processed at one location. With the placement "everywhere",
// each location processes all messages by itself, as the single partition partition.Whole, so its state is not replicated.
//
// That state has two parts. The checkpoint record is the document {"name": NAME, "state": BASE64, "kinds": KINDS} in the collection
// reserved.PipelineStates, under the id of the pipeline. Bulky state, such as open windows, is in a key-value table, whose entries are
// called cells.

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
	if d.streamKinds != "" { // for retractLocalRows
		doc = doc.With("kinds", value.String(d.streamKinds))
	}
	return fabric.NewWrite(fabric.Upsert, reserved.PipelineStates, d.id, doc)
}

// EachLocalCheckpoint visits the positions that the pipelines with the placement "everywhere" have stored for a stream.
func EachLocalCheckpoint(v *fabric.View, streamID string, visit func(pipeline string, c fabric.Checkpoint)) error {
	all, err := list(v)
	if err != nil {
		return err
	}
	for i := range all {
		state, err := all[i].localState(v)
		if err != nil {
			return err
		}
		positions, _, _ := fabric.SplitInputPositions(state) // the pipeline reports a damaged state
		if at := indexOfPosition(positions, streamID); at >= 0 {
			visit(all[i].Name, positions[at].Checkpoint)
		}
	}
	return nil
}

// localStateKeys lists the keys of reserved.PipelineStates.
func localStateKeys(f *fabric.Fabric) (keys []string, err error) {
	v := f.View()
	defer closeView(v)
	if _, exists := v.Collection(reserved.PipelineStates); !exists {
		return nil, nil
	}
	err = v.Each(reserved.PipelineStates, "", false, func(stored fabric.Document) bool {
		keys = append(keys, strings.Clone(stored.Key))
		return true
	})
	return keys, err
}

// ownsState reports whether a key of reserved.PipelineStates belongs to one of the pipelines.
func ownsState(all []Definition, key string) bool {
	id := strings.TrimSuffix(key, expiredSuffix) // a pipeline may have a second document, which counts its expired output
	return slices.ContainsFunc(all, func(d Definition) bool { return d.id == id })
}

// cleanLocalState cleans up after a dropped pipeline, which must have stopped running. It does nothing if key belongs to an existing one.
// The pipeline may have emitted early results for windows that will now never close, so it retracts those. If remove is set, it then
// deletes the checkpoint record and the table.
func cleanLocalState(ctx context.Context, f *fabric.Fabric, key string, remove bool) error {
	for {
		t, err := nextLocalCleanup(f, key, remove)
		if err != nil || len(t.Writes) == 0 {
			return err
		}
		if _, err = f.Commit(ctx, t); err != nil {
			return err
		}
	}
}

// nextLocalCleanup returns the next transaction of cleanLocalState, which is empty when nothing is left.
func nextLocalCleanup(f *fabric.Fabric, key string, remove bool) (t fabric.Transaction, err error) {
	v := f.View()
	defer closeView(v)
	all, err := list(v)
	if _, exists := v.Collection(reserved.PipelineStates); !exists || err != nil || ownsState(all, key) {
		return t, err
	}
	stored, found, err := v.Get(reserved.PipelineStates, key)
	if err != nil || !found {
		return t, err
	}
	if t, err = retractLocalRows(f, v, &stored); err != nil || len(t.Writes) > 0 || !remove {
		return t, err
	}
	w := fabric.NewWrite(fabric.Remove, reserved.PipelineStates, key, value.Null())
	w.IgnoreAbsent = true
	return fabric.Transaction{Writes: []fabric.Write{w}, Cells: []fabric.CellsWrite{{Table: localTable(key), Drop: true}}}, nil
}
