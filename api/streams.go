package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// A stream is a collection that holds messages. Streams and other collections
// share the same rights and the tenant's limit on collections. streamnames.go says how they share names.

// Streams has the operations on streams.
type Streams struct{ service *Service }

// StreamsOf returns the stream operations of a service.
func StreamsOf(s *Service) Streams { return Streams{s} }

// TopicsStream holds the MQTT topics that have no stream of their own.
const TopicsStream = stream.TopicsStream

// SplitTopic is stream.SplitTopic for gateways.
func SplitTopic(topic string, exists func(name string) bool) (name, key string) {
	return stream.SplitTopic(topic, exists)
}

// StreamLimits bound streams.
type StreamLimits struct {
	Messages      int // per call; default 10,000
	MessageBytes  int // payload, key and properties of a message; default 1 MiB
	CallBytes     int // of all messages of one call; default 8 MiB
	Window        int // unacknowledged messages per consumer; default 10,000. A consumer that sets no window gets 1,000
	Subscriptions int // per stream; default 1,000
	Sessions      int // persistent MQTT sessions of one credential in a fabric; default 1,000,000
}

func (l *StreamLimits) orDefaults() {
	fill(&l.Messages, 10_000)
	fill(&l.MessageBytes, 1<<20)
	fill(&l.CallBytes, 8<<20)
	fill(&l.Window, stream.DefaultWindow)
	fill(&l.Subscriptions, 1000)
	fill(&l.Sessions, 1_000_000)
}

func (l *StreamLimits) infos() []LimitInfo {
	return []LimitInfo{
		{"stream-messages", float64(l.Messages), "count", "Most messages that one call publishes or receives."},
		{"stream-message", float64(l.MessageBytes), "bytes", "Longest message of a stream, with its key and properties."},
		{"stream-call", float64(l.CallBytes), "bytes", "Most bytes of messages that one call publishes or receives."},
		{"stream-window", float64(l.Window), "count", "Most messages that a consumer has without acknowledging them."},
		{"stream-subscriptions", float64(l.Subscriptions), "count", "Most subscriptions of a stream."},
		{"mqtt-sessions", float64(l.Sessions), "count", "Most persistent MQTT sessions of one credential in a fabric."},
	}
}

// ParseRetention parses how long messages are kept: a Go duration, or days as in 7d. An empty text selects the default.
func ParseRetention(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if n, err := strconv.Atoi(days); err == nil && n > 0 && n < 100_000 {
			return time.Duration(n) * 24 * time.Hour, nil
		}
	}
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return d, nil
	}
	return 0, Fail(BadParameter, "retention %s: want a duration above zero, as in 7d, 12h or 90m", quote(text))
}

// RetentionText formats a duration in the form that ParseRetention reads.
func RetentionText(d time.Duration) string {
	if d%(24*time.Hour) == 0 {
		return strconv.Itoa(int(d/(24*time.Hour))) + "d"
	}
	if d%time.Hour == 0 {
		return strconv.Itoa(int(d/time.Hour)) + "h"
	}
	return d.String()
}

// StreamInfo describes a stream.
type StreamInfo struct {
	Name      string
	Local     bool // not replicated: each location has its own messages
	Retention time.Duration
	Compact   bool // the last message of each key is kept beyond the retention
	// Placement assigns each message to a region, a geo-partition that only some locations store. It is nil for an ordinary stream.
	Placement *region.Placement
}

func streamInfo(coll *fabric.Collection) StreamInfo {
	return StreamInfo{Name: coll.Name, Local: coll.Local, Retention: coll.Stream.EffectiveRetention(), Compact: coll.Stream.Compact != 0, Placement: coll.Placement}
}

// CanPublish reports whether the caller's roles allow publishing any message to a stream. That needs no right to read it.
func CanPublish(c *Call, stream string) bool {
	return c.Rights == nil || c.Rights.Collection(c.streamName(stream)).WritesAll()
}

// openStream returns a read snapshot, which the caller closes with shut, and the stream's definition. The right must cover all
// messages.
func openStream(c *Call, name string, right policy.Right) (*fabric.View, *fabric.Collection, error) {
	name = c.streamName(name)
	if err := c.open(name); err != nil {
		return nil, nil, err
	}
	if err := c.may(name, right); err != nil {
		return nil, nil, err
	}
	if err := requireUnrestricted(c, name); err != nil && !(right == policy.Write && CanPublish(c, name)) {
		return nil, nil, err
	}
	return viewStream(c, name)
}

// openMessages is openStream for the verbs that apply the caller's rules for rows and fields.
func openMessages(c *Call, name string, right policy.Right) (*fabric.View, *fabric.Collection, error) {
	name = c.streamName(name)
	if err := c.open(name); err != nil {
		return nil, nil, err
	}
	if err := c.may(name, right); err != nil {
		return nil, nil, err
	}
	if err := checkRulesApply(c, name, right); err != nil {
		return nil, nil, err
	}
	return viewStream(c, name)
}

func viewStream(c *Call, name string) (*fabric.View, *fabric.Collection, error) {
	v := c.Fabric.View()
	coll, ok := v.FindStream(name)
	if !ok || coll.Stream == nil {
		shut(v)
		if ok {
			return nil, nil, Fail(CollectionType, "%s is not a stream", quote(name))
		}
		return nil, nil, errcode.NoStream(name)
	}
	return v, coll, nil
}

// Exists reports whether a stream of this name exists and is visible to the caller.
func (s Streams) Exists(c *Call, name string) bool {
	coll, ok := c.Fabric.FindStream(name)
	return ok && coll.Stream != nil && !reserved.Hidden(name) && c.exists(coll.Name)
}

// Create makes a stream. Zero Retention is the default.
func (s Streams) Create(ctx context.Context, c *Call, r StreamInfo) (StreamInfo, error) {
	// An MQTT client whose roles grant topic patterns needs TopicsStream, and may create it without the admin right.
	implied := c.mqtt && c.Rights.HasTopics() && r == StreamInfo{Name: TopicsStream}
	if !implied && !c.Rights.Collection(r.Name).Right().Has(policy.Admin) {
		return r, AsError(policy.Missing(policy.Admin, r.Name))
	}
	if reserved.Hidden(r.Name) {
		return r, Fail(CollectionExists, "%s", quote(r.Name))
	}
	if err := mayCreate(c, r.Local); err != nil { // a call forwarded by another location may not create an unreplicated stream
		return r, err
	}
	if err := checkBesideOtherKind(c, &r); err != nil {
		return r, err
	}
	if err := CheckStreamName(r.Name, r.Local); err != nil {
		return r, err
	}
	if err := checkCountLimit(s.service, c, "collections", func() int64 { return collectionsOf(c.Fabric) }); err != nil {
		return r, err
	}
	spec := fabric.CollectionSpec{Name: r.Name, Type: fabric.DocumentCollection, Model: ModelDoc, Local: r.Local, Stream: &fabric.StreamSpec{Retention: r.Retention}}
	if r.Compact {
		spec.Stream.Compact = fabric.CompactAll
	}
	if err := place(ctx, &spec, r.Placement, s.service, c); err != nil { // adds the rule that assigns messages to regions
		return r, err
	}
	if err := commitCreation(ctx, s.service, c, spec, nil); err != nil || implied {
		return r, orNil(err)
	}
	return s.Get(ctx, c, r.Name)
}

// Get describes a stream.
func (s Streams) Get(ctx context.Context, c *Call, name string) (StreamInfo, error) {
	v, coll, err := openMessages(c, name, policy.Read)
	if err != nil {
		return StreamInfo{}, err
	}
	defer shut(v)
	return streamInfo(coll), c.settle(ctx, v) // waits until the snapshot is durable
}

// List lists the streams by name.
func (s Streams) List(ctx context.Context, c *Call) ([]StreamInfo, error) {
	v := c.Fabric.View()
	defer shut(v)
	var out []StreamInfo
	all := v.Collections()
	for i := range all {
		if coll := &all[i]; coll.Stream != nil && !reserved.Hidden(coll.Name) && c.exists(coll.Name) {
			out = append(out, streamInfo(coll))
		}
	}
	return out, c.settle(ctx, v)
}

// StreamChange holds the changeable settings of a stream. A nil field is unchanged, and a zero Retention selects the default.
type StreamChange = fabric.StreamChange

// Change changes how long the messages of a stream are kept.
func (s Streams) Change(ctx context.Context, c *Call, name string, change StreamChange) (StreamInfo, error) {
	v, coll, err := openStream(c, name, policy.Admin)
	if err != nil {
		return StreamInfo{}, err
	}
	shut(v)
	if err := c.Fabric.Streams().Alter(ctx, coll.Name, change); err != nil {
		return StreamInfo{}, AsError(err)
	}
	return s.Get(ctx, c, name)
}

// Drop removes a stream with its messages and subscriptions, and disconnects its consumers.
func (s Streams) Drop(ctx context.Context, c *Call, name string) error {
	v, coll, err := openStream(c, name, policy.Admin)
	if err != nil {
		return err
	}
	shut(v)
	if err := pipelinerunner.CheckStreamDrop(c.Fabric, coll.Name); err != nil {
		return err
	}
	drop := func(all *schema.Schema) ([]fabric.Write, error) { // a collection may have taken the name since the checks
		current, exists := all.Identified(coll.Identity())
		if !exists {
			return nil, errcode.NoStream(name)
		}
		return fabric.DropCollection(current.Name)(all)
	}
	return s.service.after(c, c.Fabric.SchemaUpdate(fabric.WithReserve(ctx), drop)) // after advances the read-your-writes token
}

// StreamMessage is a message that is published or read. ID, Published and Failed are set by the database.
type StreamMessage struct {
	ID         string
	Published  int64 // Unix milliseconds
	Failed     int   // the number of earlier failed deliveries to consumers of the subscription
	Key        string
	EventTime  int64       // Unix milliseconds; 0 for none
	Due        int64       // Unix milliseconds; no consumer receives it earlier
	Properties value.Value // an object of strings, or null
	Payload    []byte
	JSON       bool           // Payload is JSON text
	Tag        MessageTag     // set by the MQTT gateway and for faults; never taken from a request or shown in a reply
	receipt    stream.Receipt // for acknowledging: ID is set on every read, Holder (of the lease) only on a pull
}

// MessageTag says how a message was published over MQTT, or that it is a fault: the record of a failed function, pipeline or outgoing request.
type MessageTag = delivery.Tag

func toStreamMessage(m *delivery.Message, idSuffix string) StreamMessage {
	out := StreamMessage{ID: stream.MessageID(m) + idSuffix, Published: m.Stamp.Time.Millis(), Key: string(m.Key), EventTime: m.EventTime, Due: m.Due,
		Payload: m.Payload, JSON: m.JSON, receipt: stream.Receipt{ID: m.ID}}
	if m.Properties != nil {
		out.Properties, _ = value.Parse(m.Properties, value.DefaultLimits) // they were checked when they were published
	}
	return out
}

// CheckCount refuses a call that publishes no messages, or too many.
func (l *StreamLimits) CheckCount(messages int) error {
	if messages == 0 || messages > l.Messages {
		return Fail(BadParameter, "%d messages: a call must publish from 1 to %d", messages, l.Messages)
	}
	return nil
}

// encode checks the messages of a call and makes a batch of them.
func (l *StreamLimits) encode(messages []StreamMessage) ([]byte, error) {
	if err := l.CheckCount(len(messages)); err != nil {
		return nil, err
	}
	const framing = 8 // an estimate for each message, which saves copies of a growing batch
	tags, size := make([]MessageTag, len(messages)), 0
	for i := range messages {
		tags[i], size = messages[i].Tag, size+len(messages[i].Key)+len(messages[i].Payload)+framing
	}
	batch := slices.Grow(codec.AppendMessagesHead(nil, stream.Producer(tags), len(messages)), min(size, l.CallBytes))
	for i := range messages {
		m := &messages[i]
		encoded := codec.Message{Key: []byte(m.Key), EventTime: m.EventTime, Due: m.Due, Payload: m.Payload, JSON: m.JSON}
		if !m.Properties.IsNull() {
			if m.Properties.Kind() != value.KindObject || slices.ContainsFunc(m.Properties.Members(), func(p value.Member) bool { return p.Value.Kind() != value.KindString }) {
				return nil, atIndex(i, Fail(BadParameter, "the properties of a message must be an object of strings"))
			}
			encoded.Properties = value.AppendJSON(nil, m.Properties)
		}
		if n := len(encoded.Key) + len(encoded.Properties) + len(encoded.Payload); n > l.MessageBytes {
			return nil, atIndex(i, Fail(DocumentTooLarge, "a message has %d bytes, at most %d are allowed", n, l.MessageBytes).
				WithTitle("message too large").WithHelp("Publish a smaller message, or store the data as documents and publish their keys."))
		}
		if batch = codec.AppendMessage(batch, &encoded); len(batch) > l.CallBytes {
			return nil, atIndex(i, Fail(BodyTooLarge, "a call publishes at most %d bytes: use several", l.CallBytes))
		}
	}
	return batch, nil
}

func atIndex(i int, e *Error) *Error {
	e.Index = i
	return e
}

// MayPublish returns the error that Publish would return for any message to the stream.
func (s Streams) MayPublish(c *Call, stream string) error {
	v, _, err := openMessages(c, stream, policy.Write)
	if err == nil {
		shut(v)
		err = mayRequest(c, stream) // protects the outboxes, request streams and timer streams of functions and pipelines
	}
	return err
}

// Publish publishes messages in one transaction, and returns their ids. Within a client's open transaction (c.joined) it returns no
// ids, because the commit assigns them. Nor does it for an MQTT client, whose topics it checks and retains.
func (s Streams) Publish(ctx context.Context, c *Call, stream string, messages []StreamMessage) ([]string, error) {
	if c.mqtt {
		list := make([]Publication, len(messages))
		for i, m := range messages {
			list[i] = Publication{stream, m, m.Tag.Retain}
		}
		return nil, s.PublishAll(ctx, c, list)
	}
	if err := s.MayPublish(c, stream); err != nil {
		return nil, err
	}
	for i := range messages {
		if err := cmp.Or(checkContent(c, stream, &messages[i], false), c.joined.checkMessageRegion(stream, messages[i].Key)); err != nil {
			return nil, atIndex(i, AsError(err))
		}
	}
	batch, err := s.service.limits.Streams.encode(messages)
	if err != nil {
		return nil, err
	}
	if c.joined != nil {
		return nil, c.joined.publish(stream, batch)
	}
	receipt, err := s.service.commitAsCaller(ctx, c, fabric.Transaction{Messages: []fabric.MessagesWrite{{Stream: stream, Batch: batch}}, Idempotency: c.Idempotency})
	if err != nil {
		return nil, AsError(err)
	}
	return publishedIDs(c.Fabric, receipt.Stamp, len(messages)), nil
}

func publishedIDs(f *fabric.Fabric, stamp clock.Stamp, count int) []string {
	ids, suffix := make([]string, count), stream.IDSuffix(f)
	prefix := append(stamp.AppendText(make([]byte, 0, 128)), '-')
	for i := range ids {
		ids[i] = string(append(strconv.AppendInt(prefix, int64(i), 10), suffix...))
	}
	return ids
}

// CheckMessage checks the caller's rights and the form of a message that is published later.
func (s Streams) CheckMessage(c *Call, name string, m StreamMessage) error {
	_, encodeErr := s.service.limits.Streams.encode([]StreamMessage{m})
	return cmp.Or(s.MayPublish(c, name), checkContent(c, name, &m, false), encodeErr)
}

// PublishUnchecked adds a message to the transaction that the call has joined. It checks no rights.
func (s Streams) PublishUnchecked(c *Call, name string, m StreamMessage) error {
	batch, err := s.service.limits.Streams.encode([]StreamMessage{m})
	if err != nil {
		return err
	}
	return c.joined.publish(name, batch)
}

// Rooms checks a right on a stream, and returns the fabric's presence channels, which track who is online. local says that the stream
// is not replicated.
func (s Streams) Rooms(c *Call, name string, right policy.Right) (_ *presence.Rooms, local bool, _ error) {
	v, coll, err := openStream(c, name, right)
	if err != nil {
		return nil, false, err
	}
	shut(v)
	all, err := s.service.PresenceOf(c)
	return all, coll.Local, err
}

// PresenceOf returns the rooms and channels of the call's fabric. It checks no right.
func (s *Service) PresenceOf(c *Call) (*presence.Rooms, error) {
	all, err := s.rooms(c.Tenant, c.FabricName)
	return all, orNil(err)
}
