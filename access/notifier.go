package access

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// minNotifyInterval limits notifications, because each one makes every open change feed check its
// caller's rights again.
const minNotifyInterval = time.Second

// changeNotifier wakes long-lived requests when users, keys, roles or fabrics change at this location.
type changeNotifier struct {
	changed chan struct{} // buffered, so that changes coalesce
	repeat  atomic.Bool   // the next notification is sent twice
	mu      sync.Mutex
	next    context.Context // cancelled by the next notification
	notify  context.CancelFunc
}

func newChangeNotifier() *changeNotifier {
	a := &changeNotifier{changed: make(chan struct{}, 1)}
	a.next, a.notify = context.WithCancel(context.Background())
	return a
}

// set requests a notification.
func (a *changeNotifier) set() {
	select {
	case a.changed <- struct{}{}:
	default: // one is pending already
	}
}

// run sends notifications until the context ends.
func (a *changeNotifier) run(ctx context.Context, clock env.Clock) {
	for {
		select {
		case <-a.changed:
		case <-ctx.Done():
			return
		}
		if a.repeat.Swap(false) {
			a.set()
		}
		a.mu.Lock()
		a.notify()
		a.next, a.notify = context.WithCancel(context.Background())
		a.mu.Unlock()
		pause := clock.Timer(minNotifyInterval)
		select {
		case <-pause.C():
		case <-ctx.Done():
			pause.Stop()
			return
		}
	}
}

// UntilChange returns a context that is cancelled within a second after users, keys, roles or fabrics
// change at this location. Get the context before checking a caller's rights, so that no
// change is missed.
func UntilChange(a *Access) context.Context {
	a.alarm.mu.Lock() // alarm is the changeNotifier
	defer a.alarm.mu.Unlock()
	return a.alarm.next
}

// NotifyChange ends the contexts of UntilChange, for a reason outside this package.
func NotifyChange(a *Access) { a.alarm.set() }

// NotifySwitch is NotifyChange for the observer of a switch. Observers run before the fabric shows its new pointer, so a feed that
// checks at once can still get the old roles. A second notification therefore follows.
func NotifySwitch(a *Access) {
	a.alarm.repeat.Store(true)
	a.alarm.set()
}
