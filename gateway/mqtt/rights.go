package mqtt

import "github.com/selvedge-db/selvedge/api"

// Topic patterns are the filters in a client's roles that say which topics it may use. Package api admits such a client to
// every stream that can hold one of its topics. The functions of this file keep it within its patterns, so every topic and
// every filter must pass one of them.

// authorizePublish checks that the caller of a request may publish a message.
func authorizePublish(r *api.Request, m *api.Publication) error {
	return r.DoNested(publishOperation, m.Stream, func() error { return m.CheckTopic(r.Call) })
}

// authorizeSubscribe runs subscribe if the client may read all that a filter matches in a stream. The filter may begin with $share.
func (n *session) authorizeSubscribe(stream, filter string, subscribe func() error) error {
	return n.request.DoNested(subscribeOperation, stream, func() error {
		if _, plain, _ := splitShared(filter); !n.call.Rights.MaySubscribe(stream, plain) {
			return api.Fail(api.Forbidden, "the right to subscribe to %q is missing: no pattern in the roles of the caller covers all of it", plain)
		}
		return subscribe()
	})
}

// mayReceive reports whether the client may get a message with a topic from a stream. For a filter it reports whether that holds for all
// that the filter matches. It writes no audit entry.
func (n *session) mayReceive(stream, topic string) bool {
	return n.call.Rights.MaySubscribe(stream, topic)
}
