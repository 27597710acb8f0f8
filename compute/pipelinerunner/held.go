package pipelinerunner

import (
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// MayEmit reports whether the state of a subscription's pipeline at this location has a data subject in a place that can still emit
// a row for it, such as an open window. Running totals do not count, because they would keep the subject for good.
func MayEmit(f *fabric.Fabric, v *fabric.View, s *partition.Subscription, subject string) (bool, error) {
	plan, err := planOf(f, s.Spec.Pipeline)
	if err != nil {
		return false, err
	}
	passive := map[string][][]byte{} // by table; without a plan all cells count
	for _, part := range s.Partitions() {
		stored, err := s.Record(v, part)
		if err != nil {
			return false, err
		}
		r, err := decodeRecord(stored.State)
		if err != nil || plan == nil || stored.Final && passive[r.table.storedName()] != nil { // the successor has the newer header
			continue
		}
		passive[r.table.storedName()] = plan.PassivePrefixes(r.flow)
	}
	return s.Stores(v, subject, passive)
}

// HasLocalState reports whether each location may keep state of a pipeline that the others do not have.
func HasLocalState(f *fabric.Fabric, name string) (bool, error) {
	plan, err := planOf(f, name)
	return plan == nil || plan.Program.LocalState, err
}

// planOf returns nil if a pipeline does not exist, or if this release cannot read its program.
func planOf(f *fabric.Fabric, name string) (*flow.Plan, error) {
	d, err := Find(f, name)
	if d == nil {
		return nil, err
	}
	if plan, err := Compile(d.Text); err == nil {
		return plan, nil
	}
	return nil, nil
}
