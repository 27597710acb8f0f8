package function

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/selvedge-db/selvedge/value"
)

// Limits bound, at each location, the calls of a function that come without credentials. Zero means no limit.
type Limits struct {
	RequestsPerSecond    int `json:"requestsPerSecond,omitempty"`
	QueryMillisPerSecond int `json:"queryMillisPerSecond,omitempty"`
	Streams              int `json:"streams,omitempty"` // calls in flight
}

func (l Limits) document() value.Value {
	var out []value.Member
	add := func(name string, n int) {
		if n != 0 {
			out = append(out, value.Member{Name: name, Value: value.Int(int64(n))})
		}
	}
	add("requestsPerSecond", l.RequestsPerSecond)
	add("queryMillisPerSecond", l.QueryMillisPerSecond)
	add("streams", l.Streams)
	return value.Object(out...)
}

func decodeLimits(doc value.Value) Limits {
	number := func(name string) int {
		v, _ := doc.Get(name)
		n, _ := v.Int64()
		return int(n)
	}
	return Limits{number("requestsPerSecond"), number("queryMillisPerSecond"), number("streams")}
}

// DigestMap returns the hash of a source map, which is included in the id of the function's version. It returns "" for an empty map.
func DigestMap(sourceMap string) string {
	if sourceMap == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(sourceMap))
	return hex.EncodeToString(sum[:12])
}

// mapKey is the key of the source map, which has a document of its own so that it does not count against the size of the code.
func (f *Function) mapKey() string { return f.storedKey() + ":map" }

// ApplicationOptions returns, as JSON members, the options that are set, out of these:
//   - strict: unhandled promise rejections and unsupported locale options fail the call.
//   - action: a call runs its own transactions instead of being one.
//   - runAs: the function has its caller's permissions.
//   - tickets: the roles for which it may issue short-lived access tokens.
//   - limits: see Limits.
//   - scheduleIn: where a schedule runs.
func (f *Function) ApplicationOptions() (out []value.Member) {
	if f.Strict {
		out = append(out, value.Member{Name: "strict", Value: value.Bool(true)})
	}
	if f.Action {
		out = append(out, value.Member{Name: "action", Value: value.Bool(true)})
	}
	if f.RunAsCaller {
		out = append(out, value.Member{Name: "runAs", Value: value.String("caller")})
	}
	if f.ScheduleIn != "" {
		out = append(out, value.Member{Name: "scheduleIn", Value: value.String(f.ScheduleIn)})
	}
	if len(f.Tickets) > 0 {
		out = append(out, value.Member{Name: "tickets", Value: stringArray(f.Tickets)})
	}
	if f.Limits != (Limits{}) {
		out = append(out, value.Member{Name: "limits", Value: f.Limits.document()})
	}
	return out
}

// options returns the optional fields of the stored JSON.
func (f *Function) options() []value.Member {
	out := f.ApplicationOptions()
	if f.MapDigest != "" {
		out = append(out, value.Member{Name: "mapDigest", Value: value.String(f.MapDigest)})
	}
	if len(f.Modules) > 0 {
		out = append(out, value.Member{Name: "modules", Value: stringArray(f.Modules)})
	}
	return out
}

func (f *Function) decodeOptions(doc value.Value) {
	for _, m := range doc.Members() {
		switch m.Name {
		case "strict":
			f.Strict = m.Value.Bool()
		case "action":
			f.Action = m.Value.Bool()
		case "runAs":
			f.RunAsCaller = m.Value.Str() == "caller"
		case "scheduleIn":
			f.ScheduleIn = m.Value.Str()
		case "tickets":
			for _, role := range m.Value.Items() {
				f.Tickets = append(f.Tickets, role.Str())
			}
		case "limits":
			f.Limits = decodeLimits(m.Value)
		case "modules":
			for _, digest := range m.Value.Items() {
				f.Modules = append(f.Modules, digest.Str())
			}
		case "mapDigest":
			f.MapDigest = m.Value.Str()
		}
	}
}
