// Package gather lets a pipeline in one shard, the gatherer, read a stream in all shards. Regions whose policy allows it
// count as shards here.
//
// The gatherer pulls. It commits its positions in all shards together with its state, so each message takes effect once, and no
// message is stored outside its shard. A position is valid at every member of the shard, and members keep no state between calls.
// Each shard also has a subscription, which says where to start and holds back retention. The gatherer advances it afterwards.
//
// # Guarantees
//
//   - The messages that one location has published in one shard, a lane, come in order. Lanes are merged by commit timestamp or event time.
//   - A message is read only once a second member has it, if there is one, so the loss of a location cannot make it count twice.
//   - A shard records its gatherer in reserved.Gatherers before it sends a message, so that its erasures reach the gatherer.
//
// Replies ignore roles and row rules, so no client may get them.
package gather

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// Call reaches a Server. The number in its method is the version of the gob.
var Call = call.Call[Request, Reply]{Method: "gather.1", From: call.AnyLocation, To: call.Region, Shows: region.RowData,
	Valid:   func(q *Request) bool { return q.Op != opAcknowledge || q.Position != nil },
	Request: call.Gob[Request](), Reply: call.Gob[Reply]()}

const (
	// messageOverheadBytes is the approximate memory of a message, excluding its contents.
	messageOverheadBytes = 192
)

// Source names what is gathered. It is the same in all shards.
type Source struct {
	Stream, Subscription string
	Gatherer             string // the shard that reads
	SinceMs              int64  // when the pipeline was first deployed
}

type operation uint8

const (
	opRead operation = iota
	opAwait
	opAcknowledge
)

// Request is the request of Call.
type Request struct {
	Source
	Op       operation
	Position *fabric.Checkpoint // nil in the first read, which begins at the start of the subscription
	Skip     []clock.Origin     // the lanes that need no more messages
	Bytes    int                // a lane ends with the message that reaches this size
	Clock    Clock
	Tail     streamEnd // opAwait returns when it differs
}

// Clock says whether a read must find out up to what time the shards are complete.
type Clock uint8

// The kinds of reads.
const (
	NoClock      Clock = iota
	ReadClock          // the time may stand still in an idle shard
	AdvanceClock       // something waits for the time
)

// streamEnd identifies the end of a stream at one member.
type streamEnd struct {
	Member clock.Origin
	Next   uint64
}

// Reply is the reply of Call.
type Reply struct {
	Subscribed bool // false until the shard has learnt of the pipeline
	Start      fabric.Checkpoint
	Upto       int64 // the member had all messages up to this time, in Unix milliseconds
	Lanes      []page
	Tail       streamEnd
}

// page has the next messages of a lane.
type page struct {
	Origin   clock.Origin
	Location string
	Messages []message
	End      position
	More     bool
	Omitted  bool // End passes messages that no pipeline processes
}

type message struct {
	codec.Message
	Time        clock.Time
	Index, Last uint32 // its index in its batch, and that of the batch's last message
}

func (m *message) size() int {
	return len(m.Key) + len(m.Properties) + len(m.Payload) + messageOverheadBytes
}

// position is the progress in a lane. All batches up to Time are handled, except the messages from Next to Last of the newest.
type position struct {
	Time       clock.Time
	Next, Last uint32 // Next is 0 if none is left
}

func (m *message) after() position {
	if m.Index == m.Last {
		return position{Time: m.Time}
	}
	return position{m.Time, m.Index + 1, m.Last}
}

func positionIn(c *fabric.Checkpoint, origin clock.Origin) position {
	if i := slices.IndexFunc(c.Pending, func(run fabric.MessageRun) bool { return run.Stamp.Origin == origin }); i >= 0 {
		return position{c.Pending[i].Stamp.Time, c.Pending[i].First, c.Pending[i].Last}
	}
	return position{Time: c.Done.At(origin)}
}

// Server answers a Reader at a member of a shard.
type Server struct {
	Fabric    *fabric.Fabric
	AwaitCopy func(context.Context, clock.Vector) error // waits until a second member has these commits
	Wanted    func(properties []byte) bool              // selects the messages that pipelines process
}

// Serve answers one call.
func (s Server) Serve(ctx context.Context, q Request) (r Reply, err error) {
	switch q.Op {
	case opAwait:
		r.Tail, err = s.await(ctx, &q)
	case opAcknowledge:
		err = s.acknowledge(ctx, &q)
	default:
		r, err = s.read(ctx, &q)
	}
	return r, stream.Translate(err)
}

// await returns the end of the stream once it differs from the caller's, or after tail.MaxWait.
func (s Server) await(ctx context.Context, q *Request) (streamEnd, error) {
	coll, exists := s.Fabric.Collection(q.Stream)
	if !exists {
		return streamEnd{}, errcode.Fail(errcode.CollectionNotFound, "the stream %s does not exist", errcode.Quote(q.Stream))
	}
	changed := s.Fabric.Streams().Watch(coll)
	if t, err := s.end(coll); err != nil || t != q.Tail {
		return t, err
	}
	ctx, cancel := context.WithTimeout(ctx, tail.MaxWait)
	defer cancel()
	select {
	case <-changed:
	case <-ctx.Done():
	}
	return s.end(coll)
}

func (s Server) end(coll *fabric.Collection) (t streamEnd, err error) {
	t.Member, _ = s.Fabric.Membership()
	v := s.Fabric.View()
	_, t.Next, err = v.Bounds(coll)
	return t, cmp.Or(err, v.Close())
}

// acknowledge moves the start of the subscription. No consumer in the shard owns a partition of it, so the start is its position.
func (s Server) acknowledge(ctx context.Context, q *Request) error {
	sub, err := partition.Lookup(stream.NewLog(s.Fabric, q.Stream, ""), q.Subscription)
	if err != nil || sub == nil || fabric.CheckpointText(&sub.Start) == fabric.CheckpointText(q.Position) || !q.Position.Done.Dominates(sub.Start.Done) {
		return err
	}
	sub.Start = *q.Position
	w, err := sub.Write()
	if err == nil {
		_, err = s.Fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	}
	return err
}

// register records the gatherer. It repeats that if the gatherer waits for the watermark, which advances slowly or not at all while a shard
// is idle.
func (s Server) register(ctx context.Context, q *Request) error {
	f := s.Fabric
	if err := reserved.Ensure(ctx, f, reserved.Gatherers); err != nil {
		return err
	}
	d, found, err := f.Get(ctx, reserved.Gatherers, q.Gatherer)
	if err != nil || found && (q.Clock != AdvanceClock || !f.Idle()) {
		return err
	}
	doc := value.Object(value.Member{Name: "after", Value: value.String(d.Stamp.String())}) // an unchanged document would not be committed
	_, err = f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Gatherers, q.Gatherer, doc)}})
	return err
}

func (s Server) read(ctx context.Context, q *Request) (r Reply, err error) {
	f, log := s.Fabric, stream.NewLog(s.Fabric, q.Stream, "")
	if _, exists := f.Collection(q.Stream); !exists {
		return r, nil
	}
	if err := s.register(ctx, q); err != nil {
		return r, err
	}
	if q.Position == nil {
		sub, err := partition.Lookup(log, q.Subscription)
		if err != nil || sub == nil {
			return r, err
		}
		r.Start, q.Position = sub.Start, &sub.Start
	}
	if r.Subscribed = true; q.Clock != NoClock {
		const allPublishers = 0
		r.Upto = f.Streams().PublishedUpto(allPublishers).Millis() // read first, so that the snapshot has all messages up to that time
	}
	v, coll, err := log.Open()
	if err != nil {
		return r, err
	}
	self, members := f.Membership()
	var newestOwn clock.Time
	for _, row := range v.Vector() {
		if err != nil || slices.Contains(q.Skip, row.Origin) {
			continue
		}
		publisher, _ := members.ByOrigin(row.Origin)
		p := page{Origin: row.Origin, Location: publisher.Name, End: positionIn(q.Position, row.Origin)}
		if err = s.fill(&p, v, coll, q.Bytes, q.SinceMs); row.Origin == self && len(p.Messages) > 0 {
			newestOwn = p.Messages[len(p.Messages)-1].Time
		}
		r.Lanes = append(r.Lanes, p)
	}
	number := v.Number()
	if err = cmp.Or(err, v.Close()); err == nil {
		err = f.Settle(ctx, number)
	}
	if err == nil && newestOwn != 0 {
		err = s.AwaitCopy(ctx, clock.VectorOf(clock.Row{Origin: self, Time: newestOwn}))
	}
	return r, err
}

// fill reads the messages of a lane that follow p.End.
func (s Server) fill(p *page, v *fabric.View, coll *fabric.Collection, maxBytes int, sinceMs int64) (err error) {
	from, newest, size := p.End, v.Vector().At(p.Origin), 0
	if newest < from.Time || newest == from.Time && from.Next == 0 {
		return nil
	}
	_, hasErasures := v.Collection(reserved.Subjects)
	add := func(_ uint64, batch []delivery.Message) bool {
		for i := 0; i < len(batch) && !p.More; i++ {
			stored := &batch[i]
			if stored.Stamp.Time == from.Time && stored.ID.Index < from.Next {
				continue
			}
			m := message{codec.Message{Key: stored.Key, EventTime: stored.EventTime, Due: stored.Due, Properties: stored.Properties, Payload: stored.Payload,
				JSON: stored.JSON}, stored.Stamp.Time, stored.ID.Index, batch[len(batch)-1].ID.Index}
			if s.Wanted(m.Properties) && !stored.RepeatsEarlier(sinceMs) && !(hasErasures && s.isErased(v, &m)) {
				p.Messages = append(p.Messages, m)
			} else {
				p.Omitted = true
			}
			size += m.size()
			p.End, p.More = m.after(), size >= maxBytes
		}
		return false
	}
	scanErr := v.EachStampSince(coll, from.Time, func(stamp clock.Stamp, number uint64) bool {
		if stamp.Origin == p.Origin && (stamp.Time > from.Time || from.Next > 0) {
			err = stream.EachBatch(v, coll, number, number+1, add)
		}
		return err == nil && !p.More
	})
	if !p.More {
		p.End = position{Time: newest}
	}
	return cmp.Or(err, scanErr)
}

// isErased reports whether a message belongs to an erased data subject. The gatherer does not know of erasures before its first read.
func (s Server) isErased(v *fabric.View, m *message) bool {
	shard := s.Fabric.Scope
	subject := scope.Subject(shard.Region, string(m.Key))
	if subject == "" {
		content, _ := value.Parse(m.Payload, value.DefaultLimits) // other payloads name no subject
		subject = scope.SubjectIn(shard.Region, content)
	}
	return fabric.CodeOf(shard.CheckSubject(v, subject)) == fabric.SubjectErased || shard.IsMessageErased(v, string(m.Key), m.Payload)
}
