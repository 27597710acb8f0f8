package sets

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
)

// Each set records its own metric history and events, and shows those of the whole location.

// callSetHistory asks a set for the setHistory of a span.
const callSetHistory = "history"

// setHistory has the known values of each metric by time.
type setHistory map[string]map[int64]float64

func (m *setMonitor) history(_ context.Context, span string) (setHistory, error) {
	h, err := m.set.cfg.Reporter.History(span)
	known := setHistory{}
	for i, name := range h.Names {
		known[name] = map[int64]float64{}
		for k, v := range h.Columns[i] {
			if !math.IsNaN(v) {
				known[name][h.At[k]] = v
			}
		}
	}
	return known, err
}

// AddHistories adds the figures of the other sets that answer. Of durations, and of what the sets of dev share, it takes the highest.
func (s *Set) AddHistories(h *api.History, span string) {
	ctx, cancel := context.WithTimeout(s.ctx, ReportTimeout)
	defer cancel()
	names := s.monitor.names()
	others := make([]setHistory, len(names))
	var calls sync.WaitGroup
	for i, set := range names {
		if set != s.name {
			calls.Go(func() { others[i], _ = Call[setHistory](ctx, s, set, callSetHistory, span) }) // health names a silent set
		}
	}
	calls.Wait()
	for i, name := range h.Names {
		highest := strings.HasSuffix(name, "Ms") || s.cfg.Dev && slices.Contains([]string{"cores", "memoryBytes", "cacheBytes"}, name)
		for k, at := range h.At {
			for _, other := range others {
				v, known := other[name][at]
				switch sum := &h.Columns[i][k]; {
				case !known:
				case math.IsNaN(*sum), highest && v > *sum:
					*sum = v
				case !highest:
					*sum += v
				}
			}
		}
	}
}

// EventCursors has the number of the last event that was taken from each machine of a set.
type EventCursors map[string]uint64
