package mqtt

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestFilters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		filter string
		covers string // "MATCHING TOPICS | OTHER TOPICS"
	}{
		{"a", "a | b a/b /a"},
		{"#", "a a/b /a | $SYS $SYS/a"},
		{"+", "a | a/b /a $SYS"},
		{"+/+", "a/b /a a/ | a a/b/c $SYS/a"},
		{"/+", "/a | a"},
		{"a/#", "a a/ a/b a/b/c | b ab"},
		{"a/+/c", "a/b/c a//c | a/b/d a/c a/b/c/d"},
		{"+/b/#", "a/b a/b/c | b a/c"},
		{"$SYS/#", "$SYS $SYS/a | a"},
	} {
		yes, no, _ := strings.Cut(c.covers, "|")
		for _, topic := range strings.Fields(yes) {
			if !matches(c.filter, topic) {
				t.Errorf("%s does not cover %s", c.filter, topic)
			}
		}
		for _, topic := range strings.Fields(no) {
			if matches(c.filter, topic) {
				t.Errorf("%s covers %s", c.filter, topic)
			}
		}
	}
	for _, bad := range []string{"", "a/#/b", "a#", "a/b+", "+a", "a\x00", "\xff", strings.Repeat("a/", maxTopicLevels), strings.Repeat("a", maxTopicBytes+1)} {
		if validFilter(bad) {
			t.Errorf("%q is accepted as a filter", bad)
		}
	}
	for _, bad := range []string{"", "a/+", "#", "a\x00"} {
		if validTopic(bad) {
			t.Errorf("%q is accepted as a topic", bad)
		}
	}
}

// TestTopicMatchingAndKeyRoundTrip compares filter matching with a reference implementation, and checks that a topic survives the round trip
// through a stream name and a message key.
func TestTopicMatchingAndKeyRoundTrip(t *testing.T) {
	t.Parallel()
	level := rapid.SampledFrom([]string{"", "a", "b", "orders", "mqtt", "$x"})
	wild := rapid.SampledFrom([]string{"", "a", "b", "orders", "+", "#"})
	streamExists := func(stream string) bool { return stream == "orders" }
	rapid.Check(t, func(t *rapid.T) {
		topic := strings.Join(rapid.SliceOfN(level, 1, 4).Draw(t, "topic"), "/")
		filter := strings.Join(rapid.SliceOfN(wild, 1, 4).Draw(t, "filter"), "/")
		if validFilter(filter) && topic != "" {
			if got := matches(filter, topic); got != referenceMatch(strings.Split(filter, "/"), strings.Split(topic, "/")) {
				t.Errorf("%q covers %q: %v", filter, topic, got)
			}
			if matches(filter, topic) && !strings.HasPrefix(topic, literalPrefix(filter)) {
				t.Errorf("%q covers %q, which does not begin with %q", filter, topic, literalPrefix(filter))
			}
		}
		if stream, key := splitTopic(topic, streamExists); topic != "" && topic != "orders/" && topicOf(stream, key) != topic {
			t.Errorf("%q is the message %q of %s, which has the topic %q", topic, key, stream, topicOf(stream, key))
		}
	})
}

// referenceMatch implements the matching rules of the MQTT specification literally.
func referenceMatch(filter, topic []string) bool {
	if strings.HasPrefix(topic[0], "$") && (filter[0] == "+" || filter[0] == "#") {
		return false
	}
	for i, want := range filter {
		if want == "#" {
			return true
		}
		if i >= len(topic) || want != "+" && want != topic[i] {
			return false
		}
		if i == len(topic)-1 && i == len(filter)-2 && filter[i+1] == "#" {
			return true
		}
	}
	return len(filter) == len(topic)
}

// TestFilterTreeAgreesWithLinearMatching adds and removes filters in the trie of a tail (the shared reader of a stream), and compares a lookup
// with matching each filter separately.
func TestFilterTreeAgreesWithLinearMatching(t *testing.T) {
	t.Parallel()
	name := rapid.SampledFrom([]string{"", "a", "b", "$x"})
	wild := rapid.SampledFrom([]string{"", "a", "b", "+", "#"})
	rapid.Check(t, func(t *rapid.T) {
		streamTail := &tail{}
		readers := map[string]*feed{}
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			filter := strings.Join(rapid.SliceOfN(wild, 1, 3).Draw(t, "filter"), "/")
			if !validFilter(filter) {
				continue
			}
			if r := readers[filter]; r != nil {
				streamTail.setFilter(r, filter, false)
				delete(readers, filter)
				continue
			}
			readers[filter] = &feed{}
			streamTail.setFilter(readers[filter], filter, true)
		}
		topic := strings.Join(rapid.SliceOfN(name, 1, 3).Draw(t, "topic"), "/")
		if topic == "" {
			return
		}
		found := map[*feed]bool{}
		streamTail.filters.visit(topic, true, true, func(r *feed) { found[r] = true })
		for filter, r := range readers {
			if found[r] != matches(filter, topic) {
				t.Errorf("%q for %q is found: %v", filter, topic, found[r])
			}
		}
		for filter, r := range readers {
			streamTail.setFilter(r, filter, false)
		}
		if len(streamTail.filters.children) > 0 {
			t.Errorf("left in the tree: %v", streamTail.filters.children)
		}
	})
}
