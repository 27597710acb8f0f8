package flow

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// PassivePrefixes returns, in order, the key prefixes of the cells that can stay for good and emit no row by themselves, such as
// running totals. header is from Run.Header. The prefixes of queries are unknown if another program has written it.
func (p *Plan) PassivePrefixes(header []byte) [][]byte {
	prefixes := [][]byte{[]byte(cachePrefix)}
	if !IsHeader(header) {
		return prefixes
	}
	r, err := openInMemory(&state.Memory{}, header, p.Open)
	if err != nil {
		return prefixes
	}
	for i := range r.chains {
		if w := r.chains[i].window; w != nil && isPassive(p.queries[i].Window) {
			prefixes = append(prefixes, w.base().prefix)
		}
	}
	slices.SortFunc(prefixes, bytes.Compare)
	return prefixes
}

func isPassive(w *pipeline.Window) bool {
	switch w.Kind {
	case pipeline.Running, pipeline.Deduplicate, pipeline.Crosses, pipeline.Stationary, pipeline.Beacons, pipeline.Proximity:
		return true
	}
	return w.Kind == pipeline.LastRows && w.Events == pipeline.CurrentEvents
}
