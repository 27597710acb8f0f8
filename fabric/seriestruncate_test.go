package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/codec"
)

// The earlier truncation would spare the merged points, and must not read them from the store after the later one has removed them.
func TestTwoTruncationsOfASeriesInOneGroup(t *testing.T) {
	t.Parallel()
	w := newSeriesWorld(t, 1, 3, 0)
	writer, earlier, later := w.all[0], w.all[1], w.all[2]
	exchange(w.all)
	truncateAt := func(r *replica, wall int64) []codec.Entry {
		after := r.core.VisibleVector().At(r.self)
		r.wall = wall
		r.renew()
		r.do(func() error { _, err := r.core.Truncate("m", r.wall); return err })
		data, _, err := r.core.ReadLog(r.self, after, 1<<20)
		noError(t, err)
		past, err := r.core.Past(r.self, after)
		noError(t, err)
		batch, err := codec.DecodeBatch(data, past)
		noError(t, err)
		return batch.Entries
	}
	first, second := truncateAt(earlier, writer.wall+100), truncateAt(later, writer.wall+300)
	writer.wall += 200
	w.write(writer, true)
	writer.wall += 5000
	writer.upkeep()

	writer.do(func() error {
		_, refused, err := writer.core.ApplySome(append(second, first...), nil, writer.wall)
		if len(refused) > 0 {
			return refused[0].Err
		}
		return err
	})
	v := writer.core.NewView(writer.wall)
	defer func() { _ = v.Close() }()
	if count, err := v.Count("m"); err != nil || count != 0 {
		t.Errorf("%d points have survived: %v", count, err)
	}
}
