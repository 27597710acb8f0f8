package api

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
)

// puller receives messages of all slices of a global subscription that this location handles.
type puller struct {
	globalVerbs
	call   *Call
	global *global
	known  *sharing
	ready  chan struct{}
	most   int // messages
	bytes  int
	parts  []joinedSlice
	got    []StreamMessage
}

// joinedSlice is a slice that a puller has joined.
type joinedSlice struct {
	slice    string
	consumer *streaming.Consumer
	has      bool // it gave messages
	lost     bool // another location handles the slice
}

// pullGlobal is Pull for a global subscription.
func (s globalVerbs) pullGlobal(ctx context.Context, c *Call, r *PullRequest, g *global) (lease string, out []StreamMessage, err error) {
	p := &puller{globalVerbs: s, call: c, global: g, known: s.service.globals.of(g.id), ready: make(chan struct{}, 1), most: r.Most, bytes: s.service.limits.Streams.CallBytes}
	defer func() {
		for _, one := range p.parts {
			if !one.has || err != nil {
				one.consumer.Leave(false)
			}
		}
	}()
	waiting, cancel := context.WithTimeout(ctx, r.Wait)
	defer cancel()
	over := waiting.Done()
	timer := s.service.clock.Timer(lookEvery)
	defer timer.Stop()
	for {
		if err := p.join(ctx); err != nil {
			return "", nil, err
		}
		looked, err := p.take()
		if err != nil {
			return "", nil, err
		}
		if looked && (len(p.got) > 0 || waiting.Err() != nil) {
			break
		}
		if waiting.Err() != nil {
			over = ctx.Done()
		}
		timer.Reset(lookEvery)
		select {
		case <-p.ready:
		case <-timer.C():
		case <-over:
		}
		if ctx.Err() != nil {
			return "", nil, AsError(ctx.Err())
		}
	}
	return p.lease(r.Lease), p.got, nil
}

// join joins the slices that this location handles.
func (p *puller) join(ctx context.Context) error {
	if now, err := globalOf(p.global.at); err != nil || now == nil || now.id != p.global.id {
		if err == nil {
			err = streaming.ErrReplaced
		}
		return streamError(err)
	}
	for _, one := range p.global.all() {
		if slices.ContainsFunc(p.parts, func(had joinedSlice) bool { return had.slice == one.Name }) {
			continue
		}
		here, err := p.handles(ctx, one)
		if err != nil {
			return err
		}
		if !here {
			continue
		}
		mode := subscriptionTypes[p.global.spec.Type]
		c, err := p.service.streams.JoinWith(ctx, p.ready, p.global.named(p.call, one.Name), p.most, mode, func() (streaming.Start, error) {
			return p.begin(p.call, p.global, p.known, one)
		})
		if errors.Is(err, streaming.ErrMoved) && p.global.at.core == p.global.at.fabric.Core() {
			continue // another location has it
		}
		if err != nil {
			return streamError(err)
		}
		p.parts = append(p.parts, joinedSlice{slice: one.Name, consumer: c})
	}
	return orNil(p.look(p.global, p.known, p.ready))
}

// handles tells whether this location handles a slice. The first request of a location waits until it handles what was published here.
func (p *puller) handles(ctx context.Context, one slicing.Slice) (bool, error) {
	here, err := p.global.handledHere(one)
	if err != nil {
		return false, err
	}
	if here { // the home arrives before the term of its claim
		return p.service.globals.claimOf(p.global, one).wait(ctx) == nil, nil
	}
	self, _ := fabric.Standing(p.global.at.fabric)
	p.known.mu.Lock()
	first := one.Origin == self && !p.known.fetched
	p.known.fetched = p.known.fetched || first
	p.known.mu.Unlock()
	if !first {
		return false, nil
	}
	return p.claim(ctx, p.global, joinWithin, one) == nil, nil // otherwise look asks again
}

// take takes the messages that are ready, and tells whether all slices were looked at.
func (p *puller) take() (looked bool, err error) {
	looked = true
	for i := range p.parts {
		one := &p.parts[i]
		_, done := one.consumer.Ready()
		looked = looked && done
		for len(p.got) < p.most && p.bytes > 0 {
			d, ok, err := one.consumer.Try()
			if errors.Is(err, streaming.ErrMoved) {
				one.lost = true // another location has the slice
				break
			}
			if err != nil {
				return false, streamError(err)
			}
			if !ok {
				break
			}
			m := shownMessage(&d.Message)
			m.Failed, m.holder = int(d.Failed), holder{p.global.named(p.call, one.slice), one.consumer.Number()}
			p.got, p.bytes, one.has = append(p.got, m), p.bytes-len(m.Payload), true
		}
	}
	joined := len(p.parts)
	if p.parts = slices.DeleteFunc(p.parts, func(one joinedSlice) bool { return one.lost && !one.has }); len(p.parts) < joined {
		looked = false // a lost slice may be here in a later term
		select {
		case p.ready <- struct{}{}:
		default:
		}
	}
	return looked || len(p.got) == p.most, nil
}

// lease lets the caller have the messages for a time. Its text names the consumer of each slice.
func (p *puller) lease(last time.Duration) string {
	var names []string
	for _, one := range p.parts {
		if one.has {
			one.consumer.Lease(last)
			names = append(names, one.slice+":"+strconv.FormatUint(one.consumer.Number(), 10))
		}
	}
	return strings.Join(names, ",")
}

// leased finds the consumer that a lease names for a slice; 0 when there is none.
func leased(lease, slice string) uint64 {
	for name := range strings.SplitSeq(lease, ",") {
		if number, ok := strings.CutPrefix(name, slice+":"); ok {
			n, _ := strconv.ParseUint(number, 10, 64)
			return n
		}
	}
	return 0
}

// sliceOf finds the slice of a message, and its number here.
func (g *global) sliceOf(id string) (string, subscription.ID, error) {
	at, err := g.at.place(id)
	if err != nil {
		return "", at, err
	}
	v, in, err := g.at.open()
	if err != nil {
		return "", at, streamError(err)
	}
	defer shut(v)
	name := ""
	all := g.all()
	err = v.Batches(in, at.Number, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for i := b.First; b.Number == at.Number && r.Next(&m); i++ {
			of := slices.IndexFunc(all, func(s slicing.Slice) bool { return s.Holds(b.Stamp.Origin, m.Key) })
			if i == at.Index && of >= 0 {
				name = all[of].Name
				return false
			}
		}
		return b.Number == at.Number
	})
	return name, at, orNil(err)
}

// answerGlobal is Answer for a global subscription.
func (s globalVerbs) answerGlobal(ctx context.Context, c *Call, g *global, lease string, list []Acknowledgement) error {
	var first error
	var used []*streaming.Consumer
	for i := range list {
		k, err := s.answerOne(c, g, lease, &list[i])
		if err != nil && first == nil {
			first = atIndex(i, AsError(err))
		}
		if k != nil && !slices.Contains(used, k) {
			used = append(used, k)
		}
	}
	for _, k := range used {
		if err := k.Flush(ctx); err != nil {
			return Fail(DeadlineExceeded, "the acknowledgements are not on disk yet")
		}
	}
	return first
}

func (s globalVerbs) answerOne(c *Call, g *global, lease string, a *Acknowledgement) (*streaming.Consumer, error) {
	name, _, err := g.sliceOf(a.ID)
	if err != nil {
		return nil, err
	}
	if k := s.service.streams.Consumer(g.named(c, name), leased(lease, name)); k != nil {
		return k, (&StreamConsumer{Consumer: k, stream: g.at}).Acknowledge(*a)
	}
	if a.Released {
		return nil, nil // the end of the lease did it
	}
	// The first answer may have been lost.
	v, _, err := g.at.open()
	if err != nil {
		return nil, streamError(err)
	}
	defer shut(v)
	_, doc, err := termOf(v, fabric.SliceKey(g.id, name))
	if err != nil {
		return nil, err
	}
	reached, _, err := fabric.ReachedIn(doc, "reached")
	if err != nil {
		return nil, err
	}
	stamp, index, err := parseMessageID(a.ID)
	if done, _ := reached.Has(stamp, index); err == nil && (a.Failed || !done) {
		err = Fail(MessageNotHeld, "the lease %s is over: the message %s is delivered again", quote(lease), quote(a.ID))
	}
	return nil, err
}

// addGlobal notes messages of a global subscription that a transaction acknowledges.
func (h *handled) addGlobal(c *Call, limits *StreamLimits, g *global, more *Handled) error {
	if more.Lease == "" || len(more.IDs) == 0 {
		return Fail(BadParameter, "an acknowledgement needs the lease of a pull and the ids of its messages")
	}
	for _, id := range more.IDs {
		slice, at, err := g.sliceOf(id)
		if err == nil {
			err = h.claim(limits, g.named(c, slice), streaming.Claim{Consumer: leased(more.Lease, slice), ID: at})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
