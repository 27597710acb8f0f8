package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A source, the input of a streaming SQL pipeline, can read MQTT messages by topic. With the filter 'sensors/{{room}}/#' it reads the
// stream sensors (Stream.Target), and a message to sensors/kitchen/temp becomes a row whose field room is "kitchen". Functions that return
// a hint return advice for the user if an option is invalid, and "" otherwise.

// Topic selects the messages of a source by their MQTT topics, and fills fields from them. The payload never sets those fields, so a
// device cannot claim the name of another.
type Topic struct {
	levels     []string // the levels of the topic filter, with + in place of each {{field}}; nil matches all messages
	fields     []int    // the field of each level, -1 for none
	topicField int      // the index of the field that receives the whole topic, or -1
}

// Sets reports whether a field comes from the topic. A nil Topic sets none.
func (t *Topic) Sets(field int) bool {
	return t != nil && (field == t.topicField || slices.Contains(t.fields, field))
}

// Match reports whether a topic matches the filter, and writes the fields that come from it to row.
func (t *Topic) Match(topic string, row []value.Value) bool {
	if t.topicField >= 0 {
		row[t.topicField] = value.String(topic)
	}
	more := true
	for i, want := range t.levels {
		if want == "#" {
			return true
		}
		if !more {
			return false
		}
		var level string
		if level, topic, more = strings.Cut(topic, "/"); want != "+" && want != level {
			return false
		}
		if t.fields[i] >= 0 {
			row[t.fields[i]] = value.String(level)
		}
	}
	return t.levels == nil || !more
}

// placeholder returns the name in a level of the form {{name}}.
func placeholder(level string) (name string, ok bool) {
	name, begins := strings.CutPrefix(level, "{{")
	name, ends := strings.CutSuffix(name, "}}")
	return name, begins && ends
}

// setTopicFilter applies the option topic of a source.
func (s *Stream) setTopicFilter(filter string) (hint string) {
	first, rest, _ := strings.Cut(filter, "/")
	if s.Target, s.topicFilter = first, nil; first == "" || strings.ContainsAny(first, "+#$") || strings.Contains(first, "{{") {
		return "write out the first level, as in 'sensors/#': it names the stream that has the topics"
	}
	if rest == "" || rest == "#" {
		return ""
	}
	s.topicFilter = strings.Split(filter, "/")
	return checkFilterLevels(s.topicFilter)
}

func checkFilterLevels(levels []string) (hint string) {
	for i, level := range levels {
		_, field := placeholder(level)
		if !field && (len(level) > 1 && strings.ContainsAny(level, "+#") || strings.Contains(level, "{{")) || level == "#" && i < len(levels)-1 {
			return "+, # and {{field}} stand for whole levels, and # comes last, as in 'sensors/{{room}}/#'"
		}
	}
	return ""
}

// resolveTopic sets Topic, once the fields of a source are known.
func (s *Stream) resolveTopic() (hint string) {
	switch {
	case s.topicFilter == nil && s.topicName == "":
		return ""
	case s.ChangesOf != "":
		return "the changes of a collection have no topic: leave out topic and topic.field"
	case s.topicFilter != nil && s.topicFilter[0] != s.Target:
		return "the first level of the topic names the stream: leave out the option stream"
	}
	s.Topic = &Topic{topicField: -1}
	field := func(name string) int {
		i := s.fieldIndex(name)
		switch {
		case i < 0:
			hint = abbreviate(name) + " is not a field: it has " + formatFieldNames(s.Fields)
		case s.Fields[i].Type != String:
			hint = name + " comes from the topic: declare it as STRING"
		case s.Topic.Sets(i):
			hint = name + " comes from the topic twice: use two fields"
		}
		return i
	}
	if s.topicName != "" {
		s.Topic.topicField = field(s.topicName)
	}
	for _, level := range s.topicFilter {
		i := -1
		if name, ok := placeholder(level); ok {
			level, i = "+", field(name)
		}
		s.Topic.levels, s.Topic.fields = append(s.Topic.levels, level), append(s.Topic.fields, i)
	}
	return hint
}

// spreadsFieldOverTopics reports whether the filter has a {{field}} and another wildcard. Messages that agree in that field can then have different
// topics, and so different message keys.
func (t *Topic) spreadsFieldOverTopics() bool {
	if t == nil || !slices.ContainsFunc(t.fields, func(field int) bool { return field >= 0 }) {
		return false
	}
	first := slices.Index(t.levels, "+")
	return slices.Contains(t.levels[first+1:], "+") || slices.Contains(t.levels, "#")
}

// checkTopicSources refuses a second source for a stream that is read by topic, because a pipeline has one read offset in each stream. It
// also refuses partitioning by message key (ByKey) if that would spread one value of a {{field}} over several partitions, each with a
// partial result.
func (c *checker) checkTopicSources() {
	for _, s := range c.Streams {
		readsSameStream := func(other *Stream) bool { return other != s && other.Input && other.Target == s.Target }
		if s.Input && s.Topic != nil && slices.ContainsFunc(c.Streams, readsSameStream) {
			c.fail(s.at, "two sources read "+s.Target, "declare one source, as in '"+s.Target+"/{{kind}}/#', and tell its rows apart with WHERE")
		}
		if s.Input && c.Placement == ByKey && s.Topic.spreadsFieldOverTopics() {
			c.fail(s.at, "the placement 'key' keeps whole topics together, so events with the same {{field}} would be processed in different partitions",
				"use the placement 'one'; or write out all other levels; or write + for each field, and group by the field of topic.field")
		}
	}
}
