package api

import "strings"

// CheckStreamKind is Streams.CheckKindUnlessImplied for a placed stream.
func (p *PlacedRows) CheckStreamKind(kind StreamKind) error {
	return StreamsOf(p.scopes.service).CheckKindUnlessImplied(p.call, p.Name, kind)
}

// AuthorizeMessage returns the region of a message from a WebSocket or MQTT client, if the client may publish it from this location.
func (p *PlacedRows) AuthorizeMessage(m *Publication) (string, error) {
	c := p.call
	if !p.mayPublish {
		if err := StreamsOf(p.scopes.service).MayPublish(c, p.Name); err != nil {
			return "", err
		}
		p.mayPublish = true
	}
	if c.needsOtherLocations() {
		return "", Fail(WrongScope, "durability and consistency levels apply to one region: connect to a member with ?region=NAME")
	}
	if err := m.CheckTopic(c); err != nil {
		return "", err
	}
	if err := m.CheckContent(c); err != nil {
		return "", err
	}
	return p.admitMessage(m.Key)
}

func (p *PlacedRows) admitMessage(key string) (string, error) {
	name, err := p.RegionOfMessage(key)
	if err != nil {
		return "", err
	}
	return name, p.Admit(name)
}

// CanPublishAll reports whether one transaction of the call's fabric can hold the messages, as PublishAll needs.
func (s Streams) CanPublishAll(c *Call, list []Publication) bool {
	for i := range list {
		if (i == 0 || list[i].Stream != list[i-1].Stream) && s.service.Scopes.Placed(c, list[i].Stream) != nil {
			return false
		}
	}
	return true
}

// CheckDestination refuses an MQTT message that cannot reach its stream from this connection, whatever the caller's rights.
func (s Streams) CheckDestination(c *Call, m *Publication) error {
	placed := s.service.Scopes.Placed(c, m.Stream)
	if placed == nil {
		return s.CheckTopicScope(c, m.Stream, m.Key)
	}
	_, err := placed.admitMessage(m.Key)
	return err
}

// CheckTopicScope refuses an MQTT topic or filter whose stream is outside the region of the connection, or differs between locations.
func (s Streams) CheckTopicScope(c *Call, stream, topic string) error {
	if c.Fabric.Scope.Region == "" {
		return s.checkTopicUnambiguous(c, stream, topic)
	}
	if stream != TopicsStream {
		return nil
	}
	first, _, _ := strings.Cut(topic, "/")
	// A topic falls back to TopicsStream if its first level names no stream of the region. That is valid only if the region has
	// TopicsStream, and the level names no other stream of the parent. Wildcards always pass.
	if first == "#" || first == "+" || s.Exists(c, stream) && (first == stream || !s.Exists(s.service.Scopes.Parent(c), first)) {
		return nil
	}
	return Fail(WrongScope, "the stream of the topic is not placed in region %s: use a connection without a region", c.Fabric.Scope.Region)
}
