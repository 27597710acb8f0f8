package outbox

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A function can put anything into a request, so each request in a global stream, and each answer, may have the data of any subject of any
// region. An erasure waits until the requests from before it are handled, and then deletes them. The answers are in a stream of the
// application, so it only waits until they are gone.

// These follow the name of a function in those of the streams with its requests and its faults.
const (
	RequestsSuffix = "-requests"
	FaultsSuffix   = "-faults"
)

// Requester says that a function has queued requests in its global stream. As a record in the parent's reserved.Gatherers it stays for
// good, because the log and the files outlast the stream.
type Requester struct {
	Function string `json:"function"`
	Reply    string `json:"reply,omitempty"` // the stream of the answers
}

// unknownFunction is the Function of answers that were found without their request. Its Requester without a Reply says that the search
// for those is done.
const unknownFunction = "(unknown)"

// record stores r, unless it is known.
func (r Requester) record(ctx context.Context, parent *fabric.Fabric) error {
	if err := reserved.Ensure(ctx, parent, reserved.Gatherers); err != nil {
		return err
	}
	text, _ := json.Marshal(r) // it always encodes
	key := fmt.Sprintf("%.12x", sha256.Sum256(text))
	if _, found, err := parent.Get(ctx, reserved.Gatherers, key); err != nil || found {
		return err
	}
	doc, _ := value.Parse(text, value.DefaultLimits)
	_, err := parent.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Gatherers, key, doc)}})
	return err
}

// GlobalRequests are the functions of a parent that have ever queued a request there.
type GlobalRequests struct {
	All        []Requester
	Unrecorded []Requester // those of All that only their streams tell of, such as after an upgrade
}

// FindGlobalRequests reads the records, and all stored requests.
func FindGlobalRequests(parent *fabric.Fabric) (g GlobalRequests, err error) {
	v := parent.View()
	defer func() { err = cmp.Or(err, v.Close()) }()
	if _, exists := v.Collection(reserved.Gatherers); exists {
		scanErr := v.Each(reserved.Gatherers, "", false, func(d fabric.Document) bool {
			var r Requester
			if err = json.Unmarshal(d.Text, &r); r.Function != "" {
				g.All = append(g.All, r)
			}
			return err == nil
		})
		if err = cmp.Or(err, scanErr); err != nil {
			return g, err
		}
	}
	add := func(r Requester) {
		if !slices.ContainsFunc(g.All, func(known Requester) bool { return known == r || known.Function == r.Function && r.Reply == "" }) {
			g.All, g.Unrecorded = append(g.All, r), append(g.Unrecorded, r)
		}
	}
	for _, coll := range v.Ground().Schema.All() {
		name, isQueue := strings.CutSuffix(coll.Name, RequestsSuffix)
		if !isQueue || !slices.Contains(stream.Sources(coll), stream.WorkerSource+name) {
			continue
		}
		_, next, boundsErr := v.Bounds(coll)
		err = cmp.Or(err, boundsErr, eachMessage(v, coll, func(m *delivery.Message) bool {
			reply, _ := value.Lazy(m.Payload).Get("reply")
			add(Requester{name, strings.Clone(reply.Str())})
			return true
		}))
		if next > 1 { // its requests may have expired
			add(Requester{Function: name})
		}
	}
	if err == nil && len(g.All) > 0 && !slices.Contains(g.All, Requester{Function: unknownFunction}) {
		err = g.addOlderAnswers(v, !feature.Lacks(parent.FeatureLevel(), feature.Repairs))
	}
	return g, err
}

// addOlderAnswers reads all streams, because older versions record no Reply, and an answer can outlast its request. isFinal says that
// none of them runs any longer.
func (g *GlobalRequests) addOlderAnswers(v *fabric.View, isFinal bool) (err error) {
	add := func(reply string) {
		r := Requester{unknownFunction, reply}
		g.All, g.Unrecorded = append(g.All, r), append(g.Unrecorded, r)
	}
	for _, coll := range v.Ground().Schema.All() {
		if coll.Stream == nil || coll.Placement != nil || slices.ContainsFunc(g.All, func(r Requester) bool { return r.Reply == coll.Name }) {
			continue
		}
		err = cmp.Or(err, eachMessage(v, coll, func(m *delivery.Message) bool {
			isAnswer := answerQueuedMs(m) != never
			if isAnswer {
				add(coll.Name)
			}
			return !isAnswer
		}))
	}
	if isFinal && err == nil {
		add("")
	}
	return err
}

// Record stores what only the streams tell, so that it survives their drop.
func (g GlobalRequests) Record(ctx context.Context, parent *fabric.Fabric) error {
	for _, r := range g.Unrecorded {
		if err := r.record(ctx, parent); err != nil { // the last can say that the others are stored
			return err
		}
	}
	return nil
}

func eachMessage(v *fabric.View, coll *fabric.Collection, visit func(*delivery.Message) bool) error {
	return stream.EachBatch(v, coll, 0, math.MaxUint64, func(_ uint64, messages []delivery.Message) bool {
		for i := range messages {
			if !visit(&messages[i]) {
				return false
			}
		}
		return true
	})
}

// never is the time at which a message was queued that is no request, and no copy of one or of its answer.
const never = math.MaxInt64

func idMs(id string) int64 {
	if id == "" {
		return never
	}
	stamp, _, err := stream.ParseMessageID(id)
	if err != nil {
		return never
	}
	return stamp.Time.Millis()
}

// requestQueuedMs returns when a request was first queued. A postponed or retried one has the id of its first message.
func requestQueuedMs(m *delivery.Message) int64 {
	return min(m.Stamp.Time.Millis(), idMs(property(m, idProperty)))
}

// answerQueuedMs returns when the request of an answer was queued. Applications can publish to the same stream.
func answerQueuedMs(m *delivery.Message) int64 {
	ms := idMs(string(m.Key))
	if ms == never {
		return never
	}
	content, _ := value.Parse(m.Payload, value.DefaultLimits) // another payload is no answer
	_, hasURL := content.Get("url")
	if _, hasStatus := content.Get("status"); !hasURL || !hasStatus {
		return never
	}
	return ms
}

// faultQueuedMs returns when the request was queued that a fault or a dead letter quotes, or whose answer it does.
func faultQueuedMs(m *delivery.Message) int64 {
	content, _ := value.Parse(m.Payload, value.DefaultLimits) // other payloads quote no event
	event, _ := content.Get("event")
	text := func(v value.Value, name string) string { member, _ := v.Get(name); return member.Str() }
	if strings.HasSuffix(text(event, "stream"), RequestsSuffix) {
		properties, _ := event.Get("properties")
		return min(idMs(text(event, "id")), idMs(text(properties, idProperty)))
	}
	return min(answerQueuedMs(m), idMs(text(event, "key")))
}

// Handled is the result of GlobalRequests.Check.
type Handled struct {
	// Holdup says what an erasure waits for. If it is empty, all requests up to the time of the check may be deleted.
	Holdup string

	checked map[string]clock.Vector // by the ID of a stream; a request that it does not cover has arrived after the check
}

// Check finds out whether all subscriptions have handled the requests that were queued up to a time, and whether their answers are
// gone. isReadUnseen reports that a stream may have readers whose progress is in none of its subscriptions.
func (g GlobalRequests) Check(parent *fabric.Fabric, untilMs int64, isReadUnseen func(stream string) bool) (h Handled, err error) {
	v := parent.View()
	defer func() { err = cmp.Or(err, v.Close()) }()
	h.checked, untilMs = map[string]clock.Vector{}, min(untilMs, never-1)
	isOldRequest := func(m *delivery.Message) bool { return requestQueuedMs(m) <= untilMs }
	isOldAnswer := func(m *delivery.Message) bool { return answerQueuedMs(m) <= untilMs }
	for _, r := range g.All {
		waits, name := false, r.Function+RequestsSuffix
		if coll, exists := v.FindStream(name); exists && coll.Stream != nil {
			if h.checked[coll.ID()], waits, err = checkStream(parent, v, coll, isOldRequest, isReadUnseen(name)); waits {
				h.Holdup = fmt.Sprintf("function %s: the global stream %s has requests from before the erasure that are unsent, or that another reader of the stream "+
					"has not handled: see the function's status for a receiver that fails. Wait until they are sent or expire, "+
					"or drop the stream, which discards them, and deploy the function again", r.Function, name)
			}
		}
		if coll, exists := v.FindStream(r.Reply); exists && coll.Stream != nil && !waits && err == nil {
			if _, waits, err = checkStream(parent, v, coll, isOldAnswer, true); waits {
				h.Holdup = fmt.Sprintf("function %s: the global stream %s has messages with answers to requests from before the erasure: "+
					"let them expire, or truncate the stream once its readers have them", r.Function, r.Reply)
			}
		}
		if waits || err != nil {
			return h, err
		}
	}
	h.Holdup, err = g.faultHoldup(v, untilMs)
	return h, err
}

// checkStream reports whether an old message of a stream must stay. Otherwise checked covers them all. With keepsAll, each must stay.
func checkStream(parent *fabric.Fabric, v *fabric.View, coll *fabric.Collection, isOld func(*delivery.Message) bool, keepsAll bool) (checked clock.Vector, waits bool, _ error) {
	readers, err := partition.ReadersOf(stream.NewLog(parent, coll.Name, coll.ID()), v, coll)
	if err != nil {
		return nil, false, err
	}
	if waits, err = readers.HaveParked(isOld); waits || err != nil {
		return nil, waits, err
	}
	err = eachMessage(v, coll, func(m *delivery.Message) bool {
		if isOld(m) {
			checked.Raise(m.Stamp.Origin, m.Stamp.Time)
			waits = keepsAll || !readers.HavePassed(m)
		}
		return !waits
	})
	return checked, waits, err
}

// faultHoldup looks for the faults and dead letters of old requests and answers. An operator may still retry them, so they are not deleted.
func (g GlobalRequests) faultHoldup(v *fabric.View, untilMs int64) (holdup string, err error) {
	for _, coll := range v.Ground().Schema.All() {
		sources := stream.Sources(coll)
		i := slices.IndexFunc(g.All, func(r Requester) bool {
			return coll.Name == r.Function+FaultsSuffix || slices.Contains(sources, r.Function+RequestsSuffix) || slices.Contains(sources, r.Reply)
		})
		if i < 0 || coll.Stream == nil {
			continue
		}
		err = eachMessage(v, coll, func(m *delivery.Message) bool {
			if faultQueuedMs(m) <= untilMs {
				holdup = fmt.Sprintf("function %s: the global stream %s has faults of its requests or answers from before the erasure: "+
					"retry them if you need them, and let them expire, or drop the stream", g.All[i].Function, coll.Name)
			}
			return holdup == ""
		})
		if holdup != "" || err != nil {
			break
		}
	}
	return holdup, err
}

// Delete deletes the handled requests from this location's copy of the parent. readMs has, for marks of fabric.PurgeViews, the time
// up to which requests may have the data of their subjects. None may be later than that of the check.
func (h Handled) Delete(ctx context.Context, parent *fabric.Fabric, readMs map[string]int64) error {
	selectors := map[string]fabric.MessageSelector{}
	for id, checked := range h.checked {
		if len(checked) == 0 {
			continue
		}
		selectors[id] = func(stamp clock.Stamp, m *codec.Message) (marks []string) {
			if !checked.Covers(stamp) {
				return nil
			}
			queuedMs := requestQueuedMs(&delivery.Message{Stamp: stamp, Properties: m.Properties})
			for mark, ms := range readMs {
				if queuedMs <= ms {
					marks = append(marks, mark)
				}
			}
			return marks
		}
	}
	if len(selectors) == 0 {
		return nil
	}
	return fabric.PurgeMessages(selectors).Run(ctx, parent)
}
