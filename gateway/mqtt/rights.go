package mqtt

import "github.com/selvedge-db/selvedge/api"

// Topic patterns are the filters in a client's roles that say which topics it may use. Package api only checks access to whole
// streams, and allows every stream that can hold one of those topics. The functions in this file check the patterns themselves,
// so every topic and filter must go through one of these functions.

// authorizePublish checks that the caller of a request may publish a message.
func authorizePublish(r *api.Request, m *api.Publication) error {
	return r.DoNested(publishOperation, m.Stream, func() error { return m.CheckTopic(r.Call) })
}

// authorizeSubscribe runs subscribe if the client may read every topic that a filter matches in a stream. The filter may begin with $share.
func (n *session) authorizeSubscribe(stream, filter string, subscribe func() error) error {
	return n.request.DoNested(subscribeOperation, stream, func() error {
		if _, plain, _ := splitShared(filter); !n.call.Rights.MaySubscribe(stream, plain) {
			return api.Fail(api.Forbidden, "the right to subscribe to %q is missing: no pattern in the roles of the caller covers all of it", plain)
		}
		return subscribe()
	})
}

// mayReceive reports whether the client may read a topic in a stream. Given a filter, it checks every topic that the filter
// matches. It writes no audit entry.
func (n *session) mayReceive(stream, topic string) bool {
	return n.call.Rights.MaySubscribe(stream, topic)
}

// redact applies the client's rules for rows and fields to a message. It returns nil if the message is hidden.
func (n *session) redact(m *message) (*message, error) {
	stream := m.StreamName()
	if !n.call.RestrictsReading(stream) {
		return m, nil
	}
	_, key := splitTopic(m.topic, func(name string) bool { return name == stream })
	payload, visible, err := n.call.Rights.RedactMessage(stream, key, m.Payload)
	if !visible {
		return nil, err
	}
	own := *m // other clients share m
	own.Payload = payload
	return &own, nil
}
