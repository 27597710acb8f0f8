package machine

import (
	"context"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// No stream passes to or from a machine below feature.Oldest, except for the poll that shows its level. Only the report tells 0.4.0
// from earlier releases, because their hellos are alike.

// checkLevel remembers the level of the machine at an address, and refuses one that is too old.
func (l *link) checkLevel(address string, level uint32) error {
	l.levels.Store(address, level)
	if level >= feature.Oldest {
		return nil
	}
	err := &feature.TooOldError{Peer: "the machine at " + address, Level: level, Floor: feature.Oldest}
	l.tooOld.Add(err)
	return err
}

// checkAt polls a machine unless its last level was sufficient. The regular polls notice a downgrade.
func (l *link) checkAt(ctx context.Context, address string) error {
	if level, known := l.levels.Load(address); known && level.(uint32) >= feature.Oldest {
		return nil
	}
	p := newPeer(ctx, l, replicated.Member{Address: address})
	defer p.close()
	_, err := p.call(ctx, reportPath, nil)
	return err
}

func (l *link) checkCaller(ctx context.Context, h *hello) error {
	if h.Level == 0 {
		return l.checkAt(ctx, h.From)
	}
	return l.checkLevel(h.From, h.Level)
}

// TooOld returns advice if a machine was recently refused for its version, or "".
func (m *Machine) TooOld() string { return m.link.tooOld.Reason() }
