package clocktest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// deploy creates a function whose times the location with the wrong clock fires, until another takes over.
func (r *trial) deploy(name, definition string) {
	r.define(r.wrong, "PUT /functions/"+name+" "+definition)
	f, err := r.Node("syd").Fabric(testplanet.Tenant, fabric)
	r.Must(err)
	home, err := f.Promises().Home(function.Schedules, name)
	r.Must(err)
	if self, _ := f.Membership(); home != self {
		r.Fatalf("the home of %s is %v, want %v", name, home, self)
	}
}

// timers sets a short and a long timer at each location. The short ones must fire once, and the long ones not at all.
type timers struct {
	*trial
	set []string
}

func newTimers(r *trial) workload {
	r.define("fra", `POST /collection {"name": "alarms"}`)
	code := fmt.Sprintf(`export default (event, db, { timers, trigger }) => {
		if (trigger.type === 'timer') return db.insert('alarms', { name: event.value })
		timers.after(%d, event.name)
		timers.after(%d, event.name + '-long')
	}`, short.Milliseconds(), long.Milliseconds())
	r.deploy("alarm", fmt.Sprintf(`{"code": %q}`, code))
	return &timers{trial: r}
}

func (w *timers) act() {
	for _, at := range w.machines {
		if w.write(at, `POST /functions/alarm/call {"name": %q}`, w.name(at)) {
			w.set = append(w.set, w.name(at))
		}
	}
}

func (w *timers) check(at string) error {
	fired := w.rows(at, "FOR a IN alarms RETURN a.name")
	due := w.set
	if !w.finished { // a timer is late while the location that handles it takes no writes
		due = nil
		for _, name := range fired {
			if slices.Contains(w.set, name.Str()) {
				due = append(due, name.Str())
			}
		}
	}
	return w.compare("timers", at, fired, due)
}

// schedules has a function that runs every two seconds. No time may run twice or early, and it must go on after the fault.
type schedules struct {
	*trial
	lastRound time.Time
}

func newSchedules(r *trial) workload {
	r.define("fra", `POST /collection {"name": "ticks"}`)
	r.deploy("tick", `{"schedule": "every 2s", "code": "export default (event, db) => db.insert('ticks', { due: event.value.scheduledAt })"}`)
	return &schedules{trial: r}
}

func (w *schedules) act() { w.lastRound = time.Now() }

func (w *schedules) check(at string) (err error) {
	var last int64
	for _, row := range w.rows(at, "FOR t IN ticks SORT t.due RETURN t.due") {
		due, _ := row.Int64()
		if due == last || due > time.Now().UnixMilli() {
			err = errors.Join(err, fmt.Errorf("schedules: %s has a second or early run for %v", at, time.UnixMilli(due)))
		}
		last = due
	}
	if w.finished && last < w.lastRound.UnixMilli() {
		err = errors.Join(err, fmt.Errorf("schedules: %s has no run since %v", at, time.UnixMilli(last)))
	}
	return err
}
