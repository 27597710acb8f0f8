package client

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
)

// FunctionLimits bound, at each location, the use of a server-side function that can be called without credentials. Zero means no limit.
type FunctionLimits struct {
	RequestsPerSecond    int `json:"requestsPerSecond,omitempty"`
	QueryMillisPerSecond int `json:"queryMillisPerSecond,omitempty"`
	Streams              int `json:"streams,omitempty"` // calls in flight
}

// addOptions adds the newer options to a request body. It first checks that the location supports them, because an older one
// would ignore them and could run the function with full permissions instead of its caller's.
func (f *Deployment) addOptions(ctx context.Context, c *Client, body map[string]any) error {
	options := map[string]any{}
	add := func(name string, isSet bool, v any) {
		if isSet {
			options[name] = v
		}
	}
	add("strict", f.Strict || f.NotStrict, f.Strict)
	add("action", f.Action, true)
	add("runAs", f.RunAs != "", f.RunAs)
	add("scheduleIn", f.ScheduleIn != "", f.ScheduleIn)
	add("tickets", len(f.Tickets) > 0, f.Tickets)
	add("limits", f.Limits != FunctionLimits{}, f.Limits)
	add("sourceMap", f.SourceMap != "", f.SourceMap)
	if len(options) == 0 {
		return nil
	}
	var answer struct {
		Options []string `json:"options"`
	}
	if err := c.do(ctx, &call{method: http.MethodGet, path: "/functions", query: url.Values{"options": {"true"}}, repeat: repeatSafe}, &answer); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(answer.Options, name) {
			return &Error{Status: http.StatusConflict, Code: "upgrade-needed", Index: -1, Message: "the location runs a version without the option " + name + " of functions: upgrade it"}
		}
	}
	maps.Copy(body, options)
	return nil
}
