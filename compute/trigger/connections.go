package trigger

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/value"
)

// CountHostCall counts a function's successful database call, if it names a stream or collection. Functions do not declare what
// they use, so only their calls show it.
func (l *Log) CountHostCall(fn *function.Function, method string, args []value.Value) {
	e := compute.Endpoint{Use: compute.Output, Kind: compute.KindCollection}
	switch method {
	case "insert", "upsert", "increment", "update", "replace", "remove", "kv.set", "kv.remove", "files.put", "files.remove", "seal":
	case "get", "kv.get", "files.get", "files.link":
		e.Use = compute.Lookup
	case "publish":
		e.Kind = compute.KindStream
	default:
		return
	}
	e.Name = strings.Clone(args[0].Str()) // the name must not keep the other arguments in memory
	l.traffic.Add(fn.Name, fn.Version, e, 1)
}

// Connections lists the visible streams and collections that a version of a function has used at this location.
func (l *Log) Connections(fn *function.Function, visible func(name string) bool) []compute.Connection {
	return slices.DeleteFunc(l.traffic.Connections(fn.Name, fn.Version), func(c compute.Connection) bool { return !visible(c.Name) })
}
