package http

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"math"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// These handlers serve streams, which are message logs like Kafka topics, and their subscriptions, which are named, durable read positions.
// Most paths have the form /streams/STREAM/subscriptions/NAME, so q.path.at(1) is the stream and q.path.at(3) the subscription.

// This server also implements another vendor's API, which calls streams topics and fabrics namespaces. Its clients prepend these
// prefixes to the names of streams, and in WebSocket addresses to those of fabrics.
// A global stream is replicated; a local one has separate contents at each location.
const (
	globalTopic, localTopic         = "c8globals.", "c8locals."
	globalNamespace, localNamespace = "c8global.", "c8local."
)

// readStreamPath parses the parts of a request that are specific to streams:
// topics, fabrics in WebSocket addresses, and one-time passwords.
// A WebSocket address is /_ws/ws/v2/ROLE/persistent/TENANT/FABRIC/STREAM[/SUBSCRIPTION], so those four names are segments 5 to 8.
func (q *request) readStreamPath() error {
	o := q.operation
	if o.Tag != "streams" {
		return nil
	}
	if at := o.resource; at < q.path.n {
		if name, kind := api.SplitStreamKind(q.path.seg[at]); kind != api.AnyStream {
			q.path.seg[at], q.path.topicKind = name, kind
		}
	}
	if q.path.at(0) == "_ws" {
		namespace := strings.TrimPrefix(q.path.at(6), globalNamespace)
		q.path.tenant, q.path.fabric = q.path.at(5), strings.TrimPrefix(namespace, localNamespace)
	}
	if otp := q.query.get("otp"); otp != "" && o.Alone { // the WebSockets
		var err error
		if q.redeemed, err = api.StreamsOf(q.server.service).RedeemPassword(otp); err != nil {
			return err
		}
	}
	return nil
}

// createStreamPassword answers POST /apid/otp with a one-time password for opening a WebSocket.
func (q *request) createStreamPassword() error {
	otp, err := api.StreamsOf(q.server.service).Password(q.ctx, &q.envelope)
	if err != nil {
		return err
	}
	q.w.Header()["Cache-Control"] = []string{"no-store"}
	return q.ok(http.StatusOK, str("otp", otp))
}

func (q *request) streamValue(s *api.StreamInfo) value.Value {
	return value.Object(withPlacement(s.Placement, str("_key", s.Name), str("topic", q.topicName(s)), str("db", q.call.FabricName), str("tenant", q.call.Tenant),
		member("local", value.Bool(s.Local)), member("type", value.Int(4)), str("retention", api.RetentionText(s.Retention)), member("compact", value.Bool(s.Compact)))...)
}

func (q *request) listStreams() error {
	list, err := api.StreamsOf(q.server.service).List(q.ctx, &q.call)
	if err != nil {
		return err
	}
	kind, err := q.streamKind()
	if err != nil {
		return err
	}
	wanted := list[:0]
	for _, s := range list {
		if kind.Includes(s.Local) {
			wanted = append(wanted, s)
		}
	}
	return q.result(http.StatusOK, each(wanted, q.streamValue))
}

func (q *request) createStream() error {
	q.path.seg[1], q.path.topicKind = api.SplitStreamKind(q.path.at(1)) // the route has no resource, so readStreamPath has left it
	kind, err := q.streamKind()
	if err != nil {
		return err
	}
	retention, err := api.ParseRetention(q.query.choice("retention"))
	if err != nil {
		return err
	}
	compact, err := q.query.flag("compact", false)
	if err != nil {
		return err
	}
	body, err := q.read()
	if err != nil {
		return err
	}
	placement, err := streamPlacement(body)
	if err != nil {
		return err
	}
	name := api.StreamsOf(q.server.service).NameForNew(&q.call, q.path.at(1), kind)
	created, err := api.StreamsOf(q.server.service).CreateWithTTL(q.ctx, &q.call, api.StreamInfo{Name: name, Local: kind == api.LocalStream, Retention: retention, Compact: compact, Placement: placement})
	if err != nil {
		return err
	}
	return q.result(http.StatusAccepted, value.Object(str("stream-id", q.topicName(&created))))
}

func (q *request) getStream() error {
	s, err := api.StreamsOf(q.server.service).Get(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, q.streamValue(&s))
}

// keepStream changes a stream's retention or compaction. It answers PUT /streams/S, and POST /streams/S/expiry/SECONDS.
// An empty retention parameter restores the default, unless compact is given too.
func (q *request) keepStream() error {
	text := q.query.choice("retention")
	if q.path.at(2) == "expiry" {
		text = q.path.at(3) + "s"
	}
	retention, err := api.ParseRetention(text)
	if err != nil {
		return err
	}
	var warnings []string
	if body, err := q.jsonOr(value.Object()); err != nil || body.Len() > 0 {
		const advice = "put retention and compact in the query string, as in ?retention=7d"
		if compact, _ := body.Get("compact"); text == "" || compact.Bool() && q.query.choice("compact") == "" {
			return api.Fail(api.BadParameter, "the body of the request cannot change a stream: %s", advice)
		}
		warnings = []string{"the body is not used: " + advice} // honouring "compact": false would delete messages that existing callers keep
	}
	if err := q.call.Refuse(edition.StreamBody, warnings...); err != nil {
		return err
	}
	var change api.StreamChange
	if text != "" || q.hr.URL.Query().Has("retention") {
		change.Retention = &retention
	}
	if q.query.choice("compact") != "" {
		compact, err := q.query.flag("compact", false)
		if err != nil {
			return err
		}
		if change.Compact = &compact; text == "" {
			change.Retention = nil
		}
	}
	s, err := api.StreamsOf(q.server.service).Change(q.ctx, &q.call, q.path.at(1), change)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(warningsMember(warnings), member("result", q.streamValue(&s)))...)
}

func (q *request) dropStream() error {
	force, err := q.query.flag("force", true)
	if !force {
		err = api.StreamsOf(q.server.service).CheckNoConsumers(q.ctx, &q.call, q.path.at(1))
	}
	if err != nil {
		return err
	}
	if err := api.StreamsOf(q.server.service).Drop(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}

// publishMessage answers POST /streams/S/publish: the body is the message. Only JSON and declared text are converted to UTF-8.
func (q *request) publishMessage() error {
	body, err := q.read()
	if err != nil {
		return err
	}
	m := api.StreamMessage{Key: q.query.get("key"), Payload: body}
	if _, err := value.Parse(body, value.DefaultLimits); err == nil {
		m.JSON = true
	} else if !bytes.Equal(body, q.body) && !declaresText(q.header("Content-Type")) {
		m.Payload = q.body // binary data that begins like a byte order mark
	}
	q.message[0] = m
	ids, err := q.publish(command.Publish{Messages: q.message[:], Single: true})
	if err != nil {
		return err
	}
	if len(ids) == 0 { // in a transaction
		return q.result(http.StatusAccepted, value.Null())
	}
	return q.result(http.StatusAccepted, value.String(ids[0]))
}

// declaresText reports whether a Content-Type is text/* or names a Unicode charset.
func declaresText(contentType string) bool {
	mediaType, parameters, _ := mime.ParseMediaType(contentType)
	return strings.HasPrefix(mediaType, "text/") || strings.HasPrefix(strings.ToLower(parameters["charset"]), "utf")
}

func (q *request) publishMessages() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	if body.Kind() != value.KindArray {
		return api.Fail(api.BadParameter, "the body is %s, want an array of messages", body.Kind())
	}
	messages := make([]api.StreamMessage, body.Len())
	for i, v := range body.Items() {
		if messages[i], err = publication(v); err != nil {
			e := api.AsError(err)
			e.Index = i
			return e
		}
	}
	ids, err := q.publish(command.Publish{Messages: messages})
	if err != nil {
		return err
	}
	return q.result(http.StatusAccepted, textArray(ids))
}

// publication parses a message to publish. Its content is either JSON in "value", or base64 in "payload".
func publication(v value.Value) (m api.StreamMessage, err error) {
	if v.Kind() != value.KindObject {
		return m, api.Fail(api.BadParameter, "a message is %s, want an object with value or payload", v.Kind())
	}
	for _, f := range v.Members() {
		switch f.Name {
		case "value":
			m.Payload, m.JSON = value.AppendJSON(nil, f.Value), true
		case "payload":
			if m.Payload, err = base64.StdEncoding.DecodeString(f.Value.Str()); err != nil || f.Value.Kind() != value.KindString {
				return m, api.Fail(api.BadParameter, "payload: want text in base64; put JSON into value")
			}
		case "key":
			m.Key = messageKey(f.Value)
		case "properties":
			m.Properties = f.Value
		case "eventTime", "due":
			n, isInteger := f.Value.Int64()
			if !isInteger || n < 0 {
				return m, api.Fail(api.BadParameter, "%s is %s, want Unix milliseconds", f.Name, f.Value)
			}
			if f.Name == "due" {
				m.Due = n
			} else {
				m.EventTime = n
			}
		default:
			return m, api.Fail(api.BadParameter, "a message has no member %s: want value or payload, key, properties, eventTime, due", quote(f.Name))
		}
	}
	if m.Payload == nil {
		return m, api.Fail(api.BadParameter, "a message needs value or payload")
	}
	return m, nil
}

// messageList encodes messages for REST. It writes JSON directly because pages are long, with the members in the order of value.AppendJSON.
func messageList(list []api.StreamMessage) value.Value {
	const envelopeBytes = 128 // of a usual message, without its payload
	size := len("[]")
	for i := range list {
		size += envelopeBytes + base64.StdEncoding.EncodedLen(len(list[i].Payload))
	}
	text := append(make([]byte, 0, size), '[')
	for i := range list {
		if i > 0 {
			text = append(text, ',')
		}
		text = appendMessage(text, &list[i])
	}
	return value.Lazy(append(text, ']'))
}

func appendMessage(dst []byte, m *api.StreamMessage) []byte {
	dst = append(dst, '{')
	for _, n := range [...]struct {
		name string
		v    int64
	}{{`"due":`, m.Due}, {`"eventTime":`, m.EventTime}, {`"failed":`, int64(m.Failed)}} {
		if n.v != 0 {
			dst = append(strconv.AppendInt(append(dst, n.name...), n.v, 10), ',')
		}
	}
	dst = append(append(append(dst, `"id":"`...), m.ID...), '"')
	if m.Key != "" {
		dst = value.AppendQuoted(append(dst, `,"key":`...), strings.ToValidUTF8(m.Key, "\uFFFD"))
	}
	var content value.Value
	isJSON := m.JSON
	if isJSON {
		var err error
		content, err = value.Parse(m.Payload, value.DefaultLimits)
		isJSON = err == nil
	}
	if !isJSON {
		dst = append(base64.StdEncoding.AppendEncode(append(dst, `,"payload":"`...), m.Payload), '"')
	}
	if !m.Properties.IsNull() {
		dst = value.AppendJSON(append(dst, `,"properties":`...), m.Properties)
	}
	dst = append(appendISOTime(append(dst, `,"publishedAt":"`...), m.Published), '"')
	if isJSON {
		dst = value.AppendJSON(append(dst, `,"value":`...), content)
	}
	return append(dst, '}')
}

// appendISOTime appends Unix milliseconds in isoForm. Package time has a fast path only for RFC 3339 without a fixed fraction.
func appendISOTime(dst []byte, unixMs int64) []byte {
	at := time.UnixMilli(unixMs).UTC()
	dst = at.AppendFormat(dst, time.RFC3339)
	ms := at.Nanosecond() / 1e6
	return append(dst[:len(dst)-len("Z")], '.', byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10), 'Z')
}

func (q *request) readMessages() error {
	limit, err := q.query.number("limit", 100, 1, q.server.service.Limits().Streams.Messages)
	if err != nil {
		return err
	}
	r, err := api.StreamsOf(q.server.service).Read(q.ctx, &q.call, q.path.at(1), q.query.get("after"))
	if err != nil {
		return err
	}
	defer r.Close()
	streams := q.server.service.Limits().Streams
	var list []api.StreamMessage
	err = q.longPoll(func(ctx context.Context, wait time.Duration) (err error) {
		list, err = r.Page(ctx, &streams, limit, wait)
		return err
	})
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("result", messageList(list)), str("next", r.Position()))
}

func subscriptionValue(s *api.SubscriptionInfo) value.Value {
	out := value.Object(str("name", s.Name), str("type", s.Type), member("ackTimeout", value.Int(s.AckTimeout)), member("retryDelay", value.Int(s.RetryDelay)),
		member("attempts", value.Int(int64(s.Attempts))), member("consumers", value.Int(int64(s.Consumers))), member("backlog", value.Int(s.Backlog)),
		member("skipped", value.Int(s.Skipped)), str("scope", cmp.Or(s.Scope, "local")))
	if s.Scope == api.ScopeGlobal {
		out = out.With("slices", each(s.Partitions, partitionValue))
	}
	if s.DeadLetter != "" {
		out = out.With("deadLetter", value.String(s.DeadLetter))
	}
	if s.Worker {
		out = out.With("worker", value.Bool(true))
	}
	if s.Private {
		out = out.With("private", value.Bool(true))
	}
	return out
}

// subscriptionList returns the members of a reply that lists subscriptions. moreSessions counts the MQTT sessions left out of list.
func subscriptionList(list value.Value, moreSessions int) []value.Member {
	if moreSessions == 0 {
		return []value.Member{member("result", list)}
	}
	return []value.Member{member("result", list), member("moreSessions", value.Int(int64(moreSessions)))}
}

func (q *request) listSubscriptions() error {
	list, err := api.StreamsOf(q.server.service).Subscriptions(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	more, err := q.server.service.Sessions.CountUnlisted(&q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, subscriptionList(each(list, subscriptionValue), more)...)
}

// nameSubscriptions is like listSubscriptions, but replies with the names only.
func (q *request) nameSubscriptions() error {
	list, err := api.StreamsOf(q.server.service).Subscriptions(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	more, err := q.server.service.Sessions.CountUnlisted(&q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, subscriptionList(each(list, func(s *api.SubscriptionInfo) value.Value { return value.String(s.Name) }), more)...)
}

var subscriptionMembers = []string{"scope", "type", "ackTimeout", "retryDelay", "attempts", "deadLetter", "private", "after"}

// setSubscription answers PUT /streams/S/subscriptions/N. A member that the body leaves out keeps its value.
func (q *request) setSubscription() error {
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	for _, m := range body.Members() {
		if !slices.Contains(subscriptionMembers, m.Name) {
			return api.Fail(api.BadParameter, "a subscription has no member %s: want %s", quote(m.Name), strings.Join(subscriptionMembers, ", "))
		}
	}
	f := object(body)
	change := func(p *api.SubscriptionSpec) {
		p.Scope, p.Type = cmp.Or(f.text("scope"), p.Scope), cmp.Or(f.text("type"), p.Type)
		p.AckTimeout, p.RetryDelay = f.integer("ackTimeout", p.AckTimeout, 0, math.MaxInt32), f.integer("retryDelay", p.RetryDelay, 0, math.MaxInt32)
		p.Attempts, p.Private = int(f.integer("attempts", int64(p.Attempts), 0, math.MaxInt32)), f.flag("private", p.Private)
		if name := f.textOr("deadLetter"); name != nil {
			p.DeadLetter = *name
		}
	}
	change(&api.SubscriptionSpec{}) // finds members of the wrong type
	after := f.text("after")
	if f.err != nil {
		return f.err
	}
	created, err := api.StreamsOf(q.server.service).Declare(q.ctx, &q.call, q.path.at(1), q.path.at(3), after, change)
	if err != nil {
		return err
	}
	var warnings []string
	if _, chosen := body.Get("private"); !chosen && !created.Private && !q.call.Has(edition.PrivateSubscriptions) {
		warnings = []string{`every caller who reads the whole stream can take the messages of this subscription: set "private" to true, or to false to confirm that`}
	}
	return q.ok(http.StatusOK, append(warningsMember(warnings), member("result", subscriptionValue(&created)))...)
}

func (q *request) removeSubscription() error {
	found, err := api.StreamsOf(q.server.service).Unsubscribe(q.ctx, &q.call, q.path.at(1), q.path.at(3))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(found))
}

// seekSubscription answers POST /streams/S/subscriptions/N/seek.
func (q *request) seekSubscription() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r := api.SeekRequest{Stream: q.path.at(1), Subscription: q.path.at(3)}
	for _, m := range body.Members() {
		switch {
		case m.Name == "after" && m.Value.Kind() == value.KindString:
			r.After = m.Value.Str()
		case m.Name == "dryRun" && m.Value.Kind() == value.KindBool:
			r.DryRun = m.Value.Bool()
		default:
			return api.Fail(api.BadParameter, "%s: want after (a string) and dryRun (a boolean)", quote(m.Name))
		}
	}
	moved, err := api.StreamsOf(q.server.service).Seek(q.ctx, &q.call, r)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, subscriptionValue(&moved))
}

func (q *request) clearBacklog() error {
	if err := api.StreamsOf(q.server.service).SkipBacklog(q.ctx, &q.call, q.path.at(1), q.path.at(3), api.FromLatest); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func (q *request) clearBacklogs() error {
	return q.forEachSubscription(func(stream, name string) error {
		return api.StreamsOf(q.server.service).SkipBacklog(q.ctx, &q.call, stream, name, api.FromLatest)
	})
}

func (q *request) removeSubscriptions() error {
	return q.forEachSubscription(func(stream, name string) error {
		_, err := api.StreamsOf(q.server.service).Unsubscribe(q.ctx, &q.call, stream, name)
		return err
	})
}

func (q *request) forEachSubscription(apply func(stream, name string) error) error {
	kind, err := q.streamKind()
	if err != nil {
		return err
	}
	streams := api.StreamsOf(q.server.service)
	err = streams.ForEachSubscription(q.ctx, &q.call, q.path.at(2), func(stream, name string) error {
		if streams.CheckKind(&q.call, stream, kind) != nil {
			return nil
		}
		return apply(stream, name)
	})
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func (q *request) pullMessages() error {
	limit, err := q.query.number("limit", 100, 1, 1<<30)
	if err != nil {
		return err
	}
	lease, err := q.query.number("lease", 30, 1, 1<<30)
	if err != nil {
		return err
	}
	var pulled api.PullResult
	err = q.longPoll(func(ctx context.Context, wait time.Duration) (err error) {
		pulled, err = api.ConsumersOf(q.server.service).Pull(ctx, &q.call, api.PullRequest{Stream: q.path.at(1), Subscription: q.path.at(3), Max: limit,
			Lease: time.Duration(lease) * time.Second, Wait: wait})
		return err
	})
	if err != nil {
		pulled.Release()
		return err
	}
	leaseValue := value.Null()
	if pulled.Lease != "" {
		leaseValue = value.String(pulled.Lease)
	}
	return q.ok(http.StatusOK, member("lease", leaseValue), member("result", messageList(pulled.Messages)), member("global", value.Bool(pulled.Global)), str("type", pulled.Type))
}

func (q *request) acknowledgeMessages() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	lease, _ := body.Get("lease")
	text := lease.Str()
	if n, isInteger := lease.Int64(); isInteger {
		text = strconv.FormatInt(n, 10)
	}
	delay, _ := body.Get("delay")
	ms, ok := parseMilliseconds(delay)
	if failed, _ := body.Get("failed"); !ok && failed.Len() > 0 {
		return api.Fail(api.BadParameter, "delay is %s, want a number of milliseconds", quote(delay.String()))
	}
	var list []api.Acknowledgement
	for _, name := range []string{"ids", "failed", "released"} {
		ids, _ := body.Get(name)
		if !ids.IsNull() && ids.Kind() != value.KindArray {
			return api.Fail(api.BadParameter, "%s is %s, want an array of ids", name, ids.Kind())
		}
		for _, id := range ids.Items() {
			list = append(list, api.Acknowledgement{ID: id.Str(), Failed: name == "failed", Released: name == "released",
				Delay: time.Duration(min(ms, 24*3600*1000)) * time.Millisecond})
		}
	}
	if err := api.ConsumersOf(q.server.service).Acknowledge(q.ctx, &q.call, q.path.at(1), q.path.at(3), text, list); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func (q *request) extendLease() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	lease, seconds := f.want("lease"), f.integer("seconds", 30, 1, 1<<30)
	if f.err != nil {
		return f.err
	}
	if err := api.ConsumersOf(q.server.service).Extend(q.ctx, &q.call, q.path.at(1), q.path.at(3), lease, time.Duration(seconds)*time.Second); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

// partitionValue describes a partition ("slice" in replies) of a subscription that all locations share. "home" is the location that owns it.
func partitionValue(s *api.PartitionInfo) value.Value {
	out := value.Object(str("name", s.Name), str("home", s.Home), member("backlog", value.Int(s.Backlog)))
	if s.BlockedReason != "" {
		out = out.With("waits", value.String(s.BlockedReason))
	}
	return out
}
