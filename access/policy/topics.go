package policy

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/internal/streamname"
	"github.com/selvedge-db/selvedge/value"
)

// Many MQTT topics are stored in one stream, so a right to the whole stream is too coarse for a device. A role can grant topics by
// pattern instead: {"vehicles/@device/#": ["publish"]} lets a caller whose attribute "device" is 7 publish below vehicles/7.

// topicRule is an entry of "topics" in a role: an MQTT topic filter in which a level @NAME stands for an attribute of the caller.
type topicRule struct {
	pattern string
	right   Right // Read to subscribe, Write to publish
}

// topicGrant is a topicRule with the caller's attributes substituted.
type topicGrant struct {
	levels []topicLevel
	right  Right
}

// topicLevel is a wildcard, or the texts that a level may have. The texts are only ever compared with one whole level.
type topicLevel struct {
	wildcard string   // "+", "#" or empty
	texts    []string // sorted
}

func (l *topicLevel) has(text string) bool {
	_, found := slices.BinarySearch(l.texts, text)
	return found
}

// topicStreams says to which streams the topic patterns apply. Only the rights of MQTT clients have it.
type topicStreams struct {
	fallback  string                    // the stream of all topics whose first level names no other stream
	available func(stream string) Right // the maximum rights that a pattern can grant in a stream
}

func (p *parser) topics(v value.Value) ([]topicRule, value.Value) {
	var out []topicRule
	v = p.object(v, `an object such as {"vehicles/@device/#": ["publish", "subscribe"]}`, func(p parser, pattern string, v value.Value) value.Value {
		if problem := checkPattern(pattern); problem != "" {
			return p.fail("%s", problem)
		}
		right, v := p.rights(v, []string{"subscribe", "publish"}) // in the order of the bits Read and Write
		if right == 0 {
			return p.fail(`a pattern can only grant: name "publish" or "subscribe", or remove it`)
		}
		out = append(out, topicRule{strings.Clone(pattern), right})
		return v
	})
	return out, v
}

// checkPattern returns what is wrong with a pattern, or "".
func checkPattern(pattern string) string {
	if strings.HasPrefix(pattern, "$share/") {
		return "a shared subscription has the rights of its filter: leave out $share/GROUP/"
	}
	levels := strings.Split(pattern, "/")
	for i, level := range levels {
		switch {
		case len(level) > 1 && strings.ContainsAny(level, "+#"):
			return "+ and # stand for whole levels, as in vehicles/+/position"
		case level == "#" && i < len(levels)-1:
			return "# can only be the last level"
		case level == "@":
			return "@ needs the name of an attribute, as in vehicles/@device/#"
		}
	}
	return ""
}

// bindTopics substitutes the caller's attributes into the topic patterns of all roles. memberships holds further attributes
// that were looked up in collections, such as the caller's teams. A pattern with an unusable attribute grants nothing.
func bindTopics(roles []Role, attributes value.Value, memberships map[string]value.Value) (grants []topicGrant) {
	for i := range roles {
		for _, rule := range roles[i].topics {
			if g, ok := rule.bind(roles[i].withMemberships(attributes, memberships)); ok {
				grants = append(grants, g)
			}
		}
	}
	return grants
}

func (t topicRule) bind(attributes value.Value) (topicGrant, bool) {
	g := topicGrant{right: t.right}
	for text := range strings.SplitSeq(t.pattern, "/") {
		var level topicLevel
		switch {
		case text == "+" || text == "#":
			level.wildcard = text
		case strings.HasPrefix(text, "@"):
			attribute, _ := attributes.Get(text[1:])
			if level.texts = levelTexts(attribute); level.texts == nil {
				return g, false
			}
		default:
			level.texts = []string{text}
		}
		g.levels = append(g.levels, level)
	}
	return g, true
}

// levelTexts returns the levels that an attribute stands for: a text, an integer, or each of those in an array. It omits a text that is
// not exactly one level, because "a/b" would reach into the topics of the device "a".
func levelTexts(attribute value.Value) (texts []string) {
	items := []value.Value{attribute}
	if attribute.Kind() == value.KindArray {
		items = attribute.Items()
	}
	for _, item := range items {
		switch item.Kind() {
		case value.KindString:
			if text := item.Str(); text != "" && !strings.ContainsAny(text, "/+#") {
				texts = append(texts, strings.Clone(text))
			}
		case value.KindNumber:
			if n, whole := item.Int64(); whole {
				texts = append(texts, strconv.FormatInt(n, 10))
			}
		}
	}
	slices.Sort(texts)
	return texts
}

// covers reports whether the grant matches every topic that a filter matches. A topic is a filter without wildcards.
func (g *topicGrant) covers(filter string) bool {
	if g.levels[0].wildcard != "" && strings.HasPrefix(filter, "$") { // as in MQTT
		return false
	}
	more := true
	for _, want := range g.levels {
		if want.wildcard == "#" {
			return true
		}
		if !more {
			return false
		}
		var level string
		level, filter, more = strings.Cut(filter, "/")
		if level == "#" || want.wildcard == "" && !want.has(level) {
			return false
		}
	}
	return !more
}

// digestTopics writes the grants in a form that does not depend on the order of roles.
func digestTopics(to io.Writer, grants []topicGrant) {
	lines := make([]string, len(grants))
	for i, g := range grants {
		lines[i] = fmt.Sprintf("%d %q\n", g.right, g.levels)
	}
	slices.Sort(lines)
	_, _ = io.WriteString(to, strings.Join(slices.Compact(lines), "")) // a hash cannot fail
}

// HasTopics reports whether a pattern of the caller's roles grants anything.
func (r *Rights) HasTopics() bool { return r != nil && len(r.topics) > 0 }

// WithTopics returns the rights of an MQTT client; see topicStreams for the parameters. If a pattern grants some topics of a stream,
// Rights.Collection then reports that right for the whole stream. The holder of these rights must therefore check every topic with
// MayPublish and every filter with MaySubscribe.
func (r *Rights) WithTopics(fallback string, available func(stream string) Right) *Rights {
	if !r.HasTopics() {
		return r
	}
	out := *r
	out.topicStreams = &topicStreams{fallback, available}
	return &out
}

// addTopics adds what patterns allow in a stream to the caller's own rights to it.
func (r *Rights) addTopics(stream string, own *Collection) *Collection {
	right := r.topicRight(stream)
	if right == 0 {
		return own
	}
	out := *own
	if !own.Whole() { // patterns must not lift the rules that keep the caller from administering the stream
		out.right &^= Admin
	}
	out.right |= right
	out.seesAll = own.seesAll || right.Has(Read)
	out.changesAll = own.changesAll || right.Has(Write)
	return &out
}

// topicRight returns what patterns allow for at least some topics of a stream.
func (r *Rights) topicRight(stream string) (right Right) {
	if r.topicStreams == nil || isSystemCollection(stream) {
		return 0
	}
	stream = streamname.Bare(stream) // topics have no prefix
	for i := range r.topics {
		g := &r.topics[i]
		if first := &g.levels[0]; stream == r.topicStreams.fallback || first.wildcard != "" || first.has(stream) {
			right |= g.right
		}
	}
	if right == 0 {
		return 0
	}
	right &= r.topicStreams.available(stream)
	if right != 0 && r.limit != nil {
		right &^= r.limit.Withdrawn(stream)
	}
	return right
}

// MayPublish reports whether the caller may publish a topic to a stream, by its right to the stream or by a pattern. CheckMessage
// may still refuse the message.
func (r *Rights) MayPublish(stream, topic string) bool {
	return r == nil || r.allowedByPattern(Write, stream, topic) || r.withoutTopics(stream).WritesAll() || r.AllowsSomeMessages(stream, Write)
}

// MaySubscribe reports whether the caller may use a filter in a stream, by its right to the stream or by one pattern. RedactMessage
// may still hide messages.
func (r *Rights) MaySubscribe(stream, filter string) bool {
	return r == nil || r.allowedByPattern(Read, stream, filter) || r.withoutTopics(stream).SeesAll() || r.AllowsSomeMessages(stream, Read)
}

func (r *Rights) allowedByPattern(right Right, stream, filter string) bool {
	for i := range r.topics {
		if g := &r.topics[i]; g.right.Has(right) && g.covers(filter) {
			return r.topicRight(stream).Has(right)
		}
	}
	return false
}

// reviewTopics warns of patterns that a right to the whole stream makes ineffective, and of malformed attribute placeholders.
func (r *Role) reviewTopics(out *Review, fallback string) {
	for _, rule := range r.topics {
		levels := strings.Split(rule.pattern, "/")
		for _, stream := range []string{levels[0], fallback} {
			if stream != "" && !strings.ContainsAny(stream, "@+#") && r.collectionRight(stream)&rule.right != 0 {
				out.warn("topics.%s: a pattern restricts nothing, and the role has rights to all topics in the stream %q; take those away", rule.pattern, stream)
				break
			}
		}
		for _, level := range levels {
			if strings.LastIndexByte(level, '@') > 0 || strings.ContainsAny(level, "{%") {
				out.warn("topics.%s: only a whole level @NAME stands for an attribute; check the level %q", rule.pattern, level)
			}
		}
	}
}
