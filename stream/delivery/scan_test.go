package delivery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// TestScan reads the batches 1 to 3, which have three messages each.
func TestScan(t *testing.T) {
	t.Parallel()
	read := func(from uint64, visit func(uint64, []Message) bool) error {
		for number := max(from, 1); number <= 3; number++ {
			batch := make([]Message, 3)
			for i := range batch {
				batch[i].ID = subscription.ID{Number: number, Index: uint32(i)}
			}
			if !visit(number, batch) {
				break
			}
		}
		return nil
	}
	const plenty = 1 << 20
	odd := func(m *Message) bool { return m.ID.Index == 1 }
	for name, c := range map[string]struct {
		scan Scan
		want string
		end  subscription.ID
		more bool
	}{
		"to the end":     {Scan{After: subscription.ID{Number: 2, Index: 1}, MaxMessages: plenty, MaxBytes: plenty}, "2.2 3.0 3.1 3.2", subscription.Before(4), false},
		"whole batches":  {Scan{After: subscription.Before(2), MaxMessages: 2, MaxBytes: plenty}, "2.0 2.1 2.2", subscription.Before(3), true},
		"exact":          {Scan{MaxMessages: 2, MaxBytes: plenty, Exact: true}, "1.0 1.1", subscription.ID{Number: 1, Index: 1}, true},
		"exactly all":    {Scan{After: subscription.Before(3), MaxMessages: 3, MaxBytes: plenty, Exact: true}, "3.0 3.1 3.2", subscription.Before(4), false},
		"a passed batch": {Scan{After: subscription.ID{Number: 1, Index: 2}, MaxMessages: plenty, MaxBytes: 1}, "2.0 2.1 2.2", subscription.Before(3), true},
		"filtered":       {Scan{Wanted: odd, MaxMessages: 2, MaxBytes: plenty}, "1.1 2.1", subscription.Before(3), true},
		"nothing":        {Scan{After: subscription.Before(4), MaxMessages: 1, MaxBytes: 1}, "", subscription.Before(4), false},
	} {
		got, err := c.scan.Run(read, nil)
		var ids []string
		for _, m := range got.Messages {
			ids = append(ids, fmt.Sprint(m.ID.Number, ".", m.ID.Index))
		}
		if text := strings.Join(ids, " "); err != nil || text != c.want || got.End != c.end || got.More != c.more {
			t.Errorf("%s: %q up to %v, more %v, error %v; want %q up to %v, more %v", name, text, got.End, got.More, err, c.want, c.end, c.more)
		}
	}
}
