package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Places in a stream besides a time (RFC 3339) and the ID of a message.
const (
	FromEarliest = "earliest"
	FromLatest   = "latest"
)

// Stream is a stream of a fabric. Its messages are kept in order, until their retention is over and every subscription has handled
// them.
type Stream struct {
	client *Client
	Name   string
}

// Stream gives the stream of a name, which need not exist.
func (c *Client) Stream(name string) Stream { return Stream{c, name} }

// EventsOf gives the stream to which a collection with events publishes each change of a document, in the transaction that makes it. The value
// of a message is a ChangeEvent. Nobody else can publish to it.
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
	Local     bool   `json:"local"`     // it is at one location only
	Retention string `json:"retention"` // how long messages are kept, as 12h or 7d; empty for the default of 3 days
	Compact   bool   `json:"compact"`   // the last message of each key is kept beyond the retention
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

// Create makes the stream. Of the description the name is not looked at.
func (s Stream) Create(ctx context.Context, d StreamInfo) error {
	q := url.Values{"global": {strconv.FormatBool(!d.Local)}}
	if d.Retention != "" {
		q.Set("retention", d.Retention)
	}
	if d.Compact {
		q.Set("compact", "true")
	}
	return s.client.do(ctx, &call{method: http.MethodPost, path: s.path(), query: q}, nil)
}

// Keep changes how long messages are kept: a duration as 12h or 7d, empty for the default of 3 days.
func (s Stream) Keep(ctx context.Context, retention string) error {
	return s.client.do(ctx, &call{method: http.MethodPut, path: s.path(), query: url.Values{"retention": {retention}}, repeat: repeatSafe}, nil)
}

// Compact says whether the last message of each key is kept beyond the retention.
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
	PublishedAt string            `json:"publishedAt,omitempty"` // as in ISO 8601, in UTC
	Value       json.RawMessage   `json:"value,omitempty"`       // the content, when it is JSON
	Payload     []byte            `json:"payload,omitempty"`     // other content
	Key         string            `json:"key,omitempty"`
	Properties  map[string]string `json:"properties,omitempty"`
	EventTime   int64             `json:"eventTime,omitempty"` // Unix milliseconds
	Due         int64             `json:"due,omitempty"`       // Unix milliseconds; no subscription delivers it before
	Failed      int               `json:"failed,omitempty"`    // earlier deliveries of the subscription
}

// Publish publishes messages in one transaction, and gives their IDs. Each has a Value or a Payload.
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

// Read gives up to limit messages after a place, and the place after them. If there is none it waits for one, a minute at most. Zero
// limit is 100.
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

// first is the client for calls about subscriptions. A subscription belongs to one location unless it is global, and another location may have one of the same
// name with a position of its own. So these calls go to the first location of the client, also while it is away.
func (c *Client) first() *Client {
	if c.bound != "" {
		return c
	}
	return c.boundTo(c.locations.list[0])
}

// ScopeGlobal is the SubscriptionInfo.Scope of a subscription that all locations share: each message is handled once, where it was published
// if consumers are connected there, and else at another location with consumers.
const ScopeGlobal = "global"

// SubscriptionInfo describes a subscription. Unless it is global it belongs to one location: the first one of a client with several.
type SubscriptionInfo struct {
	Name       string              `json:"name,omitempty"`
	Scope      string              `json:"scope,omitempty"`      // ScopeGlobal, or local, which is the default
	Type       string              `json:"type,omitempty"`       // exclusive, failover, shared or key-shared
	AckTimeout int64               `json:"ackTimeout,omitempty"` // milliseconds; 0 for none
	RetryDelay int64               `json:"retryDelay,omitempty"` // milliseconds before the second delivery; doubles up to a minute
	Attempts   int                 `json:"attempts,omitempty"`   // deliveries before a message goes to DeadLetter; 0 for any number
	DeadLetter string              `json:"deadLetter,omitempty"` // name of a stream; empty for STREAM-SUBSCRIPTION-DLQ
	Private    bool                `json:"private,omitempty"`    // only the creator and administrators of the stream may consume
	Consumers  int                 `json:"consumers,omitempty"`
	Backlog    int64               `json:"backlog,omitempty"` // messages that are not acknowledged
	Skipped    int64               `json:"skipped,omitempty"` // messages that went before they were
	Slices     []SubscriptionSlice `json:"slices,omitempty"`  // of a global subscription
}

// SubscriptionSlice is a part of a global subscription that one location handles at a time.
type SubscriptionSlice struct {
	Name    string `json:"name"`            // where its messages were published, when the type is shared
	Home    string `json:"home"`            // the location that handles it
	Backlog int64  `json:"backlog"`         // messages that are not acknowledged
	Waits   string `json:"waits,omitempty"` // why no location can handle it now

	// Watermark is set for pipelines: windows that end up to this time, in Unix milliseconds, are closed.
	Watermark int64 `json:"watermark,omitempty"`
}

// Subscriptions lists the subscriptions of the location, and the global ones.
func (s Stream) Subscriptions(ctx context.Context) ([]SubscriptionInfo, error) {
	var answer struct {
		Result []SubscriptionInfo `json:"result"`
	}
	err := s.client.first().do(ctx, &call{method: http.MethodGet, path: s.path("backlog"), repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Subscribe declares the subscription of that name. A new one begins after a place, with the next message when that is empty. One that exists
// stays where it is: Seek moves it. It also keeps its Scope, Type and Private where d has the zero value.
func (s Stream) Subscribe(ctx context.Context, d SubscriptionInfo, after string) error {
	body := map[string]any{"type": d.Type, "ackTimeout": d.AckTimeout, "retryDelay": d.RetryDelay, "attempts": d.Attempts, "deadLetter": d.DeadLetter, "after": after}
	if d.Scope != "" { // older locations do not know it
		body["scope"] = d.Scope
	}
	if d.Private { // likewise
		body["private"] = true
	}
	return s.client.first().do(ctx, &call{method: http.MethodPut, path: s.path("subscriptions", d.Name), body: body, repeat: repeatSafe}, nil)
}

// Unsubscribe removes a subscription that has no consumers.
func (s Stream) Unsubscribe(ctx context.Context, subscription string) error {
	return s.client.first().do(ctx, &call{method: http.MethodDelete, path: s.path("subscriptions", subscription), repeat: repeatSafe}, nil)
}

// Seek moves a subscription to a place: back to receive messages again, or forward to skip them. Its consumers are disconnected and can
// connect again. With dryRun it only tells the backlog that the subscription would have.
func (s Stream) Seek(ctx context.Context, subscription, after string, dryRun bool) (SubscriptionInfo, error) {
	var answer struct {
		Result SubscriptionInfo `json:"result"`
	}
	body := map[string]any{"after": after, "dryRun": dryRun}
	err := s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "seek"), body: body, repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// Pulled are messages that are the caller's until the lease ends.
type Pulled struct {
	Lease    string          `json:"lease"`
	Messages []StreamMessage `json:"result"`
	Global   bool            `json:"global"` // all locations share the subscription, so its consumers may go on at another one
	Type     string          `json:"type"`   // of the subscription; empty from older locations
}

// Pull receives up to limit messages of a subscription. If there is none it waits for one, a minute at most. The messages that are not
// acknowledged when the lease ends are delivered again; zero lease is 30 s.
func (s Stream) Pull(ctx context.Context, subscription string, limit int, lease, wait time.Duration) (Pulled, error) {
	q := waitQuery(limit, wait)
	if lease > 0 {
		q.Set("lease", strconv.Itoa(int((lease+time.Second-1)/time.Second)))
	}
	var out Pulled
	err := s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "pull"), query: q}, &out)
	return out, err
}

// Acknowledge tells what became of messages of a pull: those that failed are delivered again. It is on disk when this returns.
func (s Stream) Acknowledge(ctx context.Context, subscription, lease string, done, failed []string) error {
	return s.answer(ctx, subscription, lease, map[string][]string{"ids": done, "failed": failed})
}

// Release gives messages of a pull back that were not handled. They are delivered again at once, and that is no failed attempt.
func (s Stream) Release(ctx context.Context, subscription, lease string, ids []string) error {
	return s.answer(ctx, subscription, lease, map[string][]string{"released": ids})
}

// Extend keeps the messages of a pull that are not acknowledged yet for this long from now; zero is 30 s. Once the lease is over it fails, and
// they are delivered again.
func (s Stream) Extend(ctx context.Context, subscription, lease string, last time.Duration) error {
	body := map[string]any{"lease": lease}
	if last > 0 {
		body["seconds"] = int((last + time.Second - 1) / time.Second)
	}
	return s.client.first().do(ctx, &call{method: http.MethodPost, path: s.path("subscriptions", subscription, "extend"), body: body, repeat: repeatSafe}, nil)
}

func (s Stream) answer(ctx context.Context, subscription, lease string, ids map[string][]string) error {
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
