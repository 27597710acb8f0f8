package http

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
)

// streamKind returns the kind of stream that the request means. A prefix takes precedence over the parameters, because jsC8 and pyC8
// add global=true by default.
func (q *request) streamKind() (api.StreamKind, error) {
	if q.path.topicKind != api.AnyStream || q.query.choice("global") == "" && q.query.choice("local") == "" {
		return q.path.topicKind, nil
	}
	local, err := q.query.flag("local", false)
	if err != nil {
		return api.AnyStream, err
	}
	if global, err := q.query.flag("global", !local); global || err != nil {
		return api.GlobalStream, err
	}
	return api.LocalStream, nil
}

// checkStreamKind keeps a request for a local stream away from the global one of that name, and the reverse.
func (q *request) checkStreamKind() error {
	o := q.operation
	if o.Tag != "streams" || o.ID == "createStream" || o.ID == "getStreamsTTL" || o.ID == "setStreamsTTL" {
		return nil
	}
	if q.api.NamesStream {
		q.path.seg[o.resource] = q.api.Resource
	}
	kind, err := q.streamKind()
	streams := api.StreamsOf(q.server.service)
	if err == nil && kind == api.AnyStream && o.ID == "dropStream" {
		return streams.CheckDropWithoutKind(&q.call, q.path.at(o.resource))
	}
	if err != nil || kind == api.AnyStream {
		return err
	}
	name := q.path.at(o.resource)
	if o.Right == operation.Admin {
		return streams.CheckKind(&q.call, name, kind)
	}
	return streams.CheckKindUnlessImplied(&q.call, name, kind)
}

func (q *request) topicName(s *api.StreamInfo) string {
	name, _ := api.SplitStreamKind(s.Name)
	if s.Local {
		return localTopic + name
	}
	return globalTopic + name
}
