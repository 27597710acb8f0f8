package backup

import (
	"context"
	"fmt"
	"slices"
)

// Report is the result of Verify.
type Report struct {
	Ranges  []Range  `json:"ranges"` // the spans of time that can be restored
	Objects int      `json:"objects"`
	Bytes   int64    `json:"bytes"`
	Damage  []string `json:"damaged"`
}

// Verify reads and authenticates every object that a restore may need, and looks for holes in the log.
//
// A restore loads a snapshot, stored as a manifest and its chunks, and replays the log segments after it. Segments are numbered
// within a generation, which is one unbroken run of the log. A generation starts from a snapshot, or from a link to the end of
// an earlier generation (its parent).
func (r *Repository) Verify(ctx context.Context, progress func(done, total int64)) (Report, error) {
	c, err := r.catalog(ctx)
	if err != nil {
		return Report{}, err
	}
	report := Report{Ranges: c.ranges(), Damage: []string{}}
	var objects []Object
	listed := map[string]bool{}
	first := map[uint64]int64{} // by generation, the first segment that a restore needs
	// c.starts has the snapshots and the links. s.next is the segment that follows one. A link has no chunks.
	for _, s := range slices.Backward(c.starts) {
		first[s.next.generation] = s.next.number
		if objects = append(objects, s.Object); s.parent != nil {
			continue
		}
		m, err := r.manifest(ctx, s)
		if err != nil && !isUnreadable(err) { // an unreadable one is reported with the other objects
			return report, err
		}
		for _, chunk := range m.Chunks {
			if !listed[chunk.Name] {
				listed[chunk.Name], objects = true, append(objects, Object{Name: chunk.Name, Size: chunk.Size})
			}
		}
	}
	for id, s := range c.segments {
		from, needed := first[id.generation]
		if !needed || id.number < from {
			continue
		}
		objects = append(objects, s.Object)
		if _, found := c.segments[segmentID{id.generation, id.number - 1}]; !found && id.number > from {
			report.Damage = append(report.Damage, fmt.Sprintf("%v: the segment before %s is missing", ErrDamaged, s.Name))
		}
	}
	total := totalSize(objects)
	err = parallelInOrder(ctx, slices.Values(objects), r.damageOf, func(o Object, damage string) error {
		if damage != "" {
			report.Damage = append(report.Damage, damage)
		}
		report.Objects, report.Bytes = report.Objects+1, report.Bytes+o.Size
		progress(report.Bytes, total)
		return nil
	})
	slices.Sort(report.Damage)
	return report, err
}

func (r *Repository) damageOf(ctx context.Context, o Object) (string, error) {
	_, err := r.read(ctx, o.Name)
	if isUnreadable(err) {
		return err.Error(), nil
	}
	return "", err
}
