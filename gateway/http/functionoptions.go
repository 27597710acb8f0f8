package http

import (
	"cmp"
	"math"

	"github.com/selvedge-db/selvedge/api/functions"
)

// functionOptions lists the JSON fields of a function deployment that older servers ignore, so that clients can check for
// support before they rely on one.
func functionOptions() []string {
	return []string{"strict", "action", "runAs", "tickets", "limits", "sourceMap", "scheduleIn"}
}

// readFunctionOptions decodes the JSON fields that functionOptions lists into d. It records errors in f.
// "tickets" names the roles for which the function may issue short-lived access tokens. "limits" applies to calls without credentials, and
// its "streams" bounds how many of them are in flight.
func (q *request) readFunctionOptions(f *fields, d *functions.DeployRequest) {
	strict := functions.StrictByDefault(q.call.Fabric.Edition(), d.Language)
	d.Strict, d.Action, d.Tickets, d.SourceMap = f.flag("strict", strict), f.flag("action", false), readNames(f, "tickets"), f.text("sourceMap")
	d.ScheduleIn = cmp.Or(d.ScheduleIn, functions.DefaultScheduleIn(q.call.Fabric.Edition(), d.Schedule))
	runAs := f.text("runAs")
	if d.RunAsCaller = runAs == "caller"; runAs != "" && !d.RunAsCaller {
		f.fail(`runAs is %s: want "caller", or omit it to run the function with its own roles`, quote(runAs))
	}
	targets := map[string]*int{"requestsPerSecond": &d.Limits.RequestsPerSecond, "queryMillisPerSecond": &d.Limits.QueryMillisPerSecond, "streams": &d.Limits.Streams}
	for _, m := range f.sub("limits").Members() {
		n, whole := m.Value.Int64()
		switch target := targets[m.Name]; {
		case target == nil:
			f.fail("limits has no member %s: want requestsPerSecond, queryMillisPerSecond or streams", quote(m.Name))
		case !whole || n < 0 || n > math.MaxInt32:
			f.fail("limits.%s: want a whole number, or 0 for no limit", m.Name)
		default:
			*target = int(n)
		}
	}
}
