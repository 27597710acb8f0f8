package mqtt

import (
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/api"
)

// DefaultStream has all topics whose first level names no other stream.
const DefaultStream = api.TopicsStream

const (
	maxTopicBytes  = 1024 // of a topic or filter
	maxTopicLevels = 128
)

// validTopic reports whether a topic is legal in a PUBLISH.
func validTopic(topic string) bool {
	return isWellFormedTopic(topic) && !strings.ContainsAny(topic, "+#")
}

func isWellFormedTopic(topic string) bool {
	return topic != "" && len(topic) <= maxTopicBytes && strings.Count(topic, "/") < maxTopicLevels && utf8.ValidString(topic) && !strings.Contains(topic, "\x00")
}

// validFilter reports whether a filter without $share is valid: wildcards stand for whole levels, and # comes last.
func validFilter(filter string) bool {
	if !isWellFormedTopic(filter) {
		return false
	}
	for rest, more := filter, true; more; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		if strings.ContainsAny(level, "+#") && len(level) > 1 || level == "#" && more {
			return false
		}
	}
	return true
}

// matches reports whether a filter matches a topic. A leading wildcard does not match a topic that begins with a dollar sign.
func matches(filter, topic string) bool {
	if strings.HasPrefix(topic, "$") && (strings.HasPrefix(filter, "#") || strings.HasPrefix(filter, "+")) {
		return false
	}
	for {
		want, filters, moreFilter := strings.Cut(filter, "/")
		if want == "#" {
			return true
		}
		have, topics, moreTopic := strings.Cut(topic, "/")
		if want != "+" && want != have {
			return false
		}
		if !moreTopic {
			return !moreFilter || filters == "#" // a/# covers a
		}
		if !moreFilter {
			return false
		}
		filter, topic = filters, topics
	}
}

// splitTopic returns the stream of a topic or filter, and the rest as the key. has reports whether a stream exists.
func splitTopic(topic string, has func(stream string) bool) (stream, key string) {
	return api.SplitTopic(topic, has)
}

// topicOf is the topic of a message of a stream.
func topicOf(stream, key string) string {
	switch {
	case key == "":
		return stream
	case stream == DefaultStream:
		return key
	}
	return stream + "/" + key
}

// literalPrefix returns the levels of a filter before its first wildcard.
func literalPrefix(filter string) string {
	if i := strings.IndexAny(filter, "+#"); i >= 0 {
		return strings.TrimSuffix(filter[:i], "/")
	}
	return filter
}

// splitShared splits $share/GROUP/FILTER.
func splitShared(filter string) (group, rest string, ok bool) {
	rest, ok = strings.CutPrefix(filter, "$share/")
	if !ok {
		return "", filter, true
	}
	group, rest, ok = strings.Cut(rest, "/")
	return group, rest, ok && group != "" && !strings.ContainsAny(group, "+#")
}
