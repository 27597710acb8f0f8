package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Positions in a stream, besides a time (RFC 3339) and the ID of a message.
const (
	FromEarliest = "earliest"
	FromLatest   = "latest"
)

// Stream is a message log in a fabric, like a Kafka topic. Its messages are kept in order, until their retention is over and every
// subscription (a named, durable read position) has handled them.
type Stream struct {
	client *Client
	Name   string
}

// Stream returns a handle for a stream, which need not exist.
func (c *Client) Stream(name string) Stream { return Stream{c, name} }

// EventsOf returns the stream to which a collection with events publishes each change, in
// the transaction that makes it. The value of a message is a ChangeEvent. Clients cannot
// publish to it.
func (c *Client) EventsOf(collection string) Stream { return c.Stream(collection + ":events") }

// ChangeEvent is one change of a document.
type ChangeEvent struct {
	Type   string          `json:"type"` // insert, update, remove or expire
	Key    string          `json:"key"`
	Before json.RawMessage `json:"before"` // nil after an insert
	After  json.RawMessage `json:"after"`  // nil when the document is gone
}

// StreamInfo describes a stream.
type StreamInfo struct {
	Name      string `json:"_key"`
	Local     bool   `json:"local"`     // it exists at one location only
	Retention string `json:"retention"` // how long messages are kept, as 12h or 7d; empty for the default of 3 days
	Compact   bool   `json:"compact"`   // the last message of each key is kept beyond the retention
	// Placement is nil unless the messages are divided among regions, each of which is stored at certain locations only.
	Placement *Placement `json:"placement,omitempty"`
}

// Streams lists the streams of the fabric.
func (c *Client) Streams(ctx context.Context) ([]StreamInfo, error) {
	var answer struct {
		Result []StreamInfo `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/streams", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

func (s Stream) path(rest ...string) string {
	path := "/streams/" + url.PathEscape(s.Name)
	for _, part := range rest {
		path += "/" + url.PathEscape(part)
	}
	return path
}

// Create creates the stream. It ignores d.Name.
func (s Stream) Create(ctx context.Context, d StreamInfo) error {
	q := url.Values{"global": {strconv.FormatBool(!d.Local)}}
	if d.Retention != "" {
		q.Set("retention", d.Retention)
	}
	if d.Compact {
		q.Set("compact", "true")
	}
	if err := s.client.regions.require(ctx, s.client, d.Placement != nil); err != nil {
		return err
	}
	k := &call{method: http.MethodPost, path: s.path(), query: q}
	if d.Placement != nil {
		k.body = map[string]any{"placement": d.Placement}
	}
	return s.client.do(ctx, k, nil)
}

// Keep changes how long messages are kept: a duration as 12h or 7d, empty for the default of 3 days.
func (s Stream) Keep(ctx context.Context, retention string) error {
	return s.client.do(ctx, &call{method: http.MethodPut, path: s.path(), query: url.Values{"retention": {retention}}, repeat: repeatSafe}, nil)
}

// Compact sets whether the last message of each key is kept beyond the retention.
func (s Stream) Compact(ctx context.Context, on bool) error {
	q := url.Values{"compact": {strconv.FormatBool(on)}}
	return s.client.do(ctx, &call{method: http.MethodPut, path: s.path(), query: q, repeat: repeatSafe}, nil)
}

// Drop removes the stream with its messages and subscriptions.
func (s Stream) Drop(ctx context.Context) error {
	return s.client.do(ctx, &call{method: http.MethodDelete, path: s.path()}, nil)
}

// StreamMessage is a message of a stream. ID, PublishedAt and Failed are set by the database.
type StreamMessage struct {
	ID          string            `json:"id,omitempty"`
	PublishedAt string            `json:"publishedAt,omitempty"` // ISO 8601, in UTC
	Value       json.RawMessage   `json:"value,omitempty"`       // the content, when it is JSON
	Payload     []byte            `json:"payload,omitempty"`     // other content
	Key         string            `json:"key,omitempty"`
	Properties  map[string]string `json:"properties,omitempty"`
	EventTime   int64             `json:"eventTime,omitempty"` // Unix milliseconds
	Due         int64             `json:"due,omitempty"`       // Unix milliseconds; no subscription delivers it before
	Failed      int               `json:"failed,omitempty"`    // earlier failed deliveries by the subscription
}

// Publish publishes messages in one transaction and returns their IDs. Each has a Value or a Payload.
func (s Stream) Publish(ctx context.Context, messages ...StreamMessage) ([]string, error) {
	var answer struct {
		Result []string `json:"result"`
	}
	err := s.client.do(ctx, &call{method: http.MethodPost, path: s.path("messages"), body: messages, repeat: repeatKeyed}, &answer)
	return answer.Result, err
}

// PublishValue publishes one message, encoded as JSON.
func (s Stream) PublishValue(ctx context.Context, v any) (string, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	ids, err := s.Publish(ctx, StreamMessage{Value: text})
	if err != nil || len(ids) == 0 {
		return "", err
	}
	return ids[0], nil
}

func waitQuery(limit int, wait time.Duration) url.Values {
	q := url.Values{}
	if limit > 0 {
		q.Set("limit", strconv.Itoa(limit))
	}
	if wait = min(wait, time.Minute); wait > 0 {
		q.Set("wait", strconv.Itoa(int((wait+time.Second-1)/time.Second)))
	}
	return q
}

// Read returns up to limit messages after a position, and the position after them. If there
// are none, it waits up to wait, at most a minute. A zero limit means 100.
func (s Stream) Read(ctx context.Context, after string, limit int, wait time.Duration) (list []StreamMessage, next string, err error) {
	q := waitQuery(limit, wait)
	if after != "" {
		q.Set("after", after)
	}
	var answer struct {
		Result []StreamMessage `json:"result"`
		Next   string          `json:"next"`
	}
	err = s.client.do(ctx, &call{method: http.MethodGet, path: s.path("messages"), query: q, repeat: repeatSafe, long: true}, &answer)
	return answer.Result, answer.Next, err
}

// first returns a client that is bound to one location, for calls about subscriptions. It never fails over, because a
// subscription that is not global belongs to one location, and another location may have one of the same name with its own
// position.
func (c *Client) first() *Client {
	if c.bound != "" {
		return c
	}
	return c.boundTo(c.locations.list[0])
}

// ScopeGlobal is the SubscriptionInfo.Scope of a subscription that all locations share: each message is handled once, where it was published
// if consumers are connected there, and else at another location with consumers.
const ScopeGlobal = "global"

// SubscriptionInfo describes a subscription. Unless it is global, it belongs to one location. A client with several locations uses its first one.
type SubscriptionInfo struct {
	Name       string              `json:"name,omitempty"`
	Scope      string              `json:"scope,omitempty"`      // ScopeGlobal, or local, which is the default
	Type       string              `json:"type,omitempty"`       // exclusive, failover, shared or key-shared
	AckTimeout int64               `json:"ackTimeout,omitempty"` // milliseconds; 0 for none
	RetryDelay int64               `json:"retryDelay,omitempty"` // milliseconds before the second delivery; doubles up to a minute
	Attempts   int                 `json:"attempts,omitempty"`   // deliveries before a message goes to DeadLetter; 0 for any number
	DeadLetter string              `json:"deadLetter,omitempty"` // name of a stream; empty for STREAM-SUBSCRIPTION-DLQ
	Private    bool                `json:"private,omitempty"`    // only the creator and administrators of the stream may consume
	NotPrivate bool                `json:"-"`                    // for Subscribe: every reader may consume, although Private is the default of the edition
	Consumers  int                 `json:"consumers,omitempty"`
	Backlog    int64               `json:"backlog,omitempty"` // messages that are not acknowledged
	Skipped    int64               `json:"skipped,omitempty"` // messages that were deleted before they were acknowledged
	Slices     []SubscriptionSlice `json:"slices,omitempty"`  // the partitions of a global subscription
}

// SubscriptionSlice is a partition of a global subscription. One location at a time handles it.
type SubscriptionSlice struct {
	Name    string `json:"name"`            // for the type shared, the location where its messages were published
	Home    string `json:"home"`            // the location that handles it
	Backlog int64  `json:"backlog"`         // messages that are not acknowledged
	Waits   string `json:"waits,omitempty"` // why no location can handle it now

	// Watermark is set if a streaming SQL job is the consumer: windows that end up to this time, in Unix milliseconds, are closed.
	Watermark int64 `json:"watermark,omitempty"`
}

// Subscriptions lists the subscriptions of the location, and the global ones.
func (s Stream) Subscriptions(ctx context.Context) ([]SubscriptionInfo, error) {
	list, _, err := s.ListSubscriptions(ctx)
	return list, err
}

// ListSubscriptions is like Subscriptions, and also returns the number of MQTT sessions that the list leaves out.
// A persistent MQTT session that reads the stream counts as a subscription.
func (s Stream) ListSubscriptions(ctx context.Context) (list []SubscriptionInfo, moreSessions int, err error) {
	var answer struct {
		Result       []SubscriptionInfo `json:"result"`
		MoreSessions int                `json:"moreSessions"`
	}
	err = s.client.first().do(ctx, &call{method: http.MethodGet, path: s.path("backlog"), repeat: repeatSafe}, &answer)
	return answer.Result, answer.MoreSessions, err
}

// Subscribe declares a subscription. A new one starts after a position, or with the next
// message if after is empty. An existing one keeps its position, which Seek moves. It also
// keeps its Scope, Type and Private where d has the zero value.
func (s Stream) Subscribe(ctx context.Context, d SubscriptionInfo, after string) error {
	body := map[string]any{"type": d.Type, "ackTimeout": d.AckTimeout, "retryDelay": d.RetryDelay, "attempts": d.Attempts, "deadLetter": d.DeadLetter, "after": after}
	if d.Scope != "" { // older servers do not support scope
		body["scope"] = d.Scope
	}
	if d.Private || d.NotPrivate { // older servers do not support private
		body["private"] = d.Private
	}
	return s.client.first().do(ctx, &call{method: http.MethodPut, path: s.path("subscriptions", d.Name), body: body, repeat: repeatSafe}, nil)
}

// Unsubscribe removes a subscription that has no consumers.
func (s Stream) Unsubscribe(ctx context.Context, subscription string) error {
	return s.client.first().do(ctx, &call{method: http.MethodDelete, path: s.path("subscriptions", subscription), repeat: repeatSafe}, nil)
}

// Seek moves a subscription back to replay messages, or forward to skip them. Its consumers
// are disconnected and can reconnect. With dryRun it only returns the resulting backlog.
func (s Stream) Seek(ctx context.Context, subscription, after string, dryRun bool) (SubscriptionInfo, error) {
	var answer struct {
		Result SubscriptionInfo `json:"result"`
	}
	body := map[string]any{"after": after, "dryRun": dryRun}
	err := s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "seek"), body: body, repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Pulled holds messages that are leased to the caller.
type Pulled struct {
	Lease    string          `json:"lease"`
	Messages []StreamMessage `json:"result"`
	Global   bool            `json:"global"` // all locations share the subscription, so its consumers may continue at another one
	Type     string          `json:"type"`   // the type of the subscription; older servers leave it empty
}

// Pull leases up to limit messages of a subscription. If there are none, it waits up to
// wait, at most a minute. Messages that are not acknowledged when the lease expires are
// redelivered. A zero lease means 30 s.
func (s Stream) Pull(ctx context.Context, subscription string, limit int, lease, wait time.Duration) (Pulled, error) {
	q := waitQuery(limit, wait)
	if lease > 0 {
		q.Set("lease", strconv.Itoa(int((lease+time.Second-1)/time.Second)))
	}
	var out Pulled
	err := s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "pull"), query: q}, &out)
	return out, err
}

// Acknowledge reports the results for messages of a pull. Failed ones are redelivered. The
// acknowledgement is durable when it returns.
func (s Stream) Acknowledge(ctx context.Context, subscription, lease string, done, failed []string) error {
	return s.sendAcks(ctx, subscription, lease, map[string][]string{"ids": done, "failed": failed})
}

// Release returns unhandled messages of a pull. They are redelivered immediately, without
// counting as a failed attempt.
func (s Stream) Release(ctx context.Context, subscription, lease string, ids []string) error {
	return s.sendAcks(ctx, subscription, lease, map[string][]string{"released": ids})
}

// Extend renews the lease of a pull for a duration from now; zero means 30 s. It fails if
// the lease has expired, and the messages are then redelivered.
func (s Stream) Extend(ctx context.Context, subscription, lease string, duration time.Duration) error {
	body := map[string]any{"lease": lease}
	if duration > 0 {
		body["seconds"] = int((duration + time.Second - 1) / time.Second)
	}
	return s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "extend"), body: body, repeat: repeatSafe}, nil)
}

func (s Stream) sendAcks(ctx context.Context, subscription, lease string, ids map[string][]string) error {
	body := map[string]any{"lease": lease}
	for name, list := range ids {
		body[name] = notNil(list)
	}
	return s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "ack"), body: body, repeat: repeatSafe}, nil)
}

func notNil(list []string) []string {
	if list == nil {
		return []string{}
	}
	return list
}
