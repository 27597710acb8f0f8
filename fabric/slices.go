package fabric

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// SlicesCollection holds the global subscriptions of streams, which all locations share. Its documents are strong: each has a home, and
// owners.go says how that moves.
//
//	d:STREAM:SUBSCRIPTION  {"id": ID, "slices": N, "start": REACHED, ...}   a declaration; N is 0 for a slice of each origin
//	s:ID:SLICE             {"term": TERM, "reached": REACHED, "state": STATE, "final": true}    a slice; without a document it is where the declaration starts
//
// STREAM is Collection.ID, REACHED a codec.Reached in base64, and STATE what a pipeline has come to there, likewise. A location begins to handle a slice by writing a new term, for which the home
// comes to it. It advances the slice (SliceWrite) only while the home is there and the term stands: so nothing that another location has
// done in between is undone.
const SlicesCollection = "_slices"

// GlobalLevel is the feature level since which a program knows global subscriptions.
const GlobalLevel = 9

// Reached says which messages were handled, MessageRun which of a batch were not.
type (
	Reached    = codec.Reached
	MessageRun = codec.MessageRun
)

// SliceWrite advances a slice of a global subscription, as part of a Transaction. It fails with SliceMoved unless this location handles it.
type SliceWrite struct {
	Key, Term string
	Reached   Reached
	State     []byte // what the reader keeps with the position; nil leaves it as it is
	Final     bool   // the slice has no more messages, and the next incarnation of its location continues with its state
}

// HandoverLevel is the feature level since which a program knows SliceWrite.Final.
const HandoverLevel = 17

// HasMemberBelow tells whether a member of the fabric is known to run a program below a feature level.
func HasMemberBelow(f *Fabric, level uint32) bool {
	if f.cfg.Feature == nil {
		return false
	}
	known := f.cfg.Feature()
	return known > 0 && known < level
}

// SliceIsFinal reads what SliceWrite.Final stored in the document of a slice.
func SliceIsFinal(doc value.Value) bool {
	_, final := doc.Get("final")
	return final
}

// SliceMoved is the failure of a SliceWrite when another location handles the slice.
const SliceMoved Code = "slice-moved"

// SliceKey is the key of a slice in SlicesCollection, by the ID of its subscription.
func SliceKey(id, slice string) string { return "s:" + id + ":" + slice }

// OriginSlice names the slice of the messages that were published at one origin.
func OriginSlice(o clock.Origin) string { return o.String() }

// SubscriptionKey is the key of a declaration in SlicesCollection. Without a name it is what those of a stream begin with.
func SubscriptionKey(stream *Collection, name string) string {
	return "d:" + stream.ID() + ":" + base64.RawURLEncoding.EncodeToString([]byte(name))
}

// ReachedText is the form that documents have of r.
func ReachedText(r *Reached) string {
	return base64.StdEncoding.EncodeToString(codec.AppendReached(nil, r))
}

// ReachedIn reads a member of a document; false when it is not there.
func ReachedIn(doc value.Value, member string) (r Reached, found bool, err error) {
	text, _ := doc.Get(member)
	if text.Str() == "" {
		return r, false, nil
	}
	data, err := base64.StdEncoding.DecodeString(text.Str())
	if err == nil {
		r, err = codec.DecodeReached(data)
	}
	return r, true, err
}

// StateIn reads what SliceWrite.State stored in the document of a slice.
func StateIn(doc value.Value) ([]byte, error) {
	text, _ := doc.Get("state")
	return base64.StdEncoding.DecodeString(text.Str())
}

// PublishedUpto gives a time. What was committed up to then at an origin, or at any when it is 0, shows in views that are opened from now on.
func PublishedUpto(f *Fabric, origin clock.Origin) (t clock.Time) {
	f.pipeline.between(func(c *Core) {
		t = c.watermark
		if origin != 0 && origin == c.Self() {
			t = max(t, c.Progress(f.pipeline.trusted(c)).Vouched)
		}
	})
	return t
}

// ShareSubscriptions makes SlicesCollection if it is not there. It fails while a member runs a program that does not know global
// subscriptions: it would delete messages that they need.
func ShareSubscriptions(ctx context.Context, f *Fabric) error {
	if _, ok := f.Collection(SlicesCollection); ok {
		return nil
	}
	if err := allow(ctx, f, GlobalLevel, "global subscriptions, and would delete messages that they need"); err != nil {
		return err
	}
	_, members := Standing(f)
	if _, err := f.CreateCollection(ctx, SlicesSpec(members.Anchor()), nil); err != nil && CodeOf(err) != CollectionExists {
		return err
	}
	return nil
}

// SlicesSpec declares SlicesCollection. Several locations may do so before they hear of each other, so all name the same owner: the anchor.
func SlicesSpec(anchor clock.Origin) CollectionSpec {
	p := schema.Promises{Home: schema.HomeDocument, Owner: anchor}
	return CollectionSpec{Name: SlicesCollection, Type: DocumentCollection, Model: "DOC", System: true, Extra: map[string]string{schema.ExtraPromises: p.Text()}}
}

// prepareSlices advances slices of global subscriptions. It does not ask for homes: a location that has lost one may have been overtaken.
func (p *Prepared) prepareSlices(c *Core, t *Transaction) error {
	for i := range t.Positions {
		w := t.Positions[i].Slice
		if w == nil {
			continue
		}
		moved := failure(SliceMoved, "another location handles these messages of the subscription").in(t.Positions[i].Stream, "")
		in, ok := p.schema.Collection(SlicesCollection)
		if !ok {
			return moved
		}
		if here, err := (promising{c, p}).ownFor(homeOf(in, w.Key), w.Key); err != nil || !here {
			if err == nil {
				err = moved
			}
			return err
		}
		d, err := c.document(p, in, w.Key, false)
		if err != nil {
			return err
		}
		if term, _ := d.value.Get("term"); !d.exists || term.Str() != w.Term {
			return moved
		}
		d.value, d.dirty = d.value.With("reached", value.String(ReachedText(&w.Reached))), true
		if w.State != nil {
			d.value = d.value.With("state", value.String(base64.StdEncoding.EncodeToString(w.State)))
		}
		if w.Final {
			d.value = d.value.With("final", value.Bool(true))
		}
	}
	return nil
}

// KeepHome keeps the home of a document here while busy is true, whoever asks for it. One location gets it all the same. busy is called
// while transactions are sequenced: it must not wait for any.
func KeepHome(c *Core, collection, key string, but clock.Origin, busy func() bool) {
	in, ok := c.state.Load().schema.Collection(collection)
	if !ok {
		return
	}
	c.owners.mu.Lock()
	defer c.owners.mu.Unlock()
	if c.owners.busy == nil {
		c.owners.busy = map[string]keeping{}
	}
	c.owners.busy[homeOf(in, key).name()] = keeping{but, busy}
}

// keeping is a home that a location does not give away.
type keeping struct {
	but  clock.Origin
	busy func() bool
}

// keeps tells whether this location keeps a thing that another one asks for.
func (o *owners) keeps(name string, asks clock.Origin) bool {
	o.mu.Lock()
	k, ok := o.busy[name]
	o.mu.Unlock()
	if !ok {
		return false
	}
	if k.busy() {
		return asks != k.but
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.busy, name)
	return false
}

// HomesFree has the location look again at what others ask for, after something that it kept is free.
func HomesFree(c *Core) {
	if len(c.owners.open()) > 0 {
		c.owners.stir()
	}
}

// EachStamp visits the batches of a stream by their stamps, in order, with their numbers at this location. It does not read messages.
func EachStamp(v *View, stream *Collection, visit func(stamp clock.Stamp, number uint64) bool) error {
	r, err := v.stream(stream)
	if err != nil {
		return err
	}
	return r.Stamps(r.Reader, func(s clock.Stamp, number uint64) bool { return s.Less(r.truncated) || visit(s, number) })
}

// sharing is what upkeep knows of one global subscription.
type sharing struct {
	id      string
	start   Reached
	slices  int                // 0 for one of each origin
	reached map[string]Reached // by name of the slice
	skipped uint64             // messages that this location has deleted before they were handled
}

// skippedBy is where a location counts what a global subscription has missed there. No position has such a name.
func skippedBy(c *Core, stream *schema.Collection, id string) []byte {
	return append(positionsOf(c.keys, layout.StateSkipped, stream.Identity()), "\x00"+id...)
}

func skipped(r kv.Reader, key []byte) (uint64, error) {
	data, found, err := r.Get(key)
	if err != nil || !found {
		return 0, err
	}
	in := codec.NewReader("skipped messages", data)
	return in.Uvarint(), in.Done()
}

// Skipped is how many messages this location has deleted, after twice their retention, before a global subscription had handled them.
func Skipped(v *View, stream *Collection, id string) (uint64, error) {
	return skipped(v.reader, skippedBy(v.core, stream, id))
}

// needs tells whether some slice may still need a batch.
func (s *sharing) needs(stamp clock.Stamp) bool {
	if s.slices == 0 {
		r, ok := s.reached[OriginSlice(stamp.Origin)]
		if !ok {
			r = s.start
		}
		return !r.HasAll(stamp)
	}
	if len(s.reached) < s.slices && !s.start.HasAll(stamp) {
		return true
	}
	for _, r := range s.reached {
		if !r.HasAll(stamp) {
			return true
		}
	}
	return false
}

// sharedBy gives the global subscriptions of a stream. It reads what is sequenced.
func sharedBy(c *Core, stream *schema.Collection) (out []sharing, err error) {
	in, ok := c.schema.Collection(SlicesCollection)
	if !ok || stream.Local {
		return nil, nil
	}
	err = eachStored(c, in, SubscriptionKey(stream, ""), func(_ string, doc value.Value) error {
		id, _ := doc.Get("id")
		n, _ := doc.Get("slices")
		slices, _ := n.Int64()
		start, _, err := ReachedIn(doc, "start")
		missed, failed := skipped(c.db, skippedBy(c, stream, id.Str()))
		out = append(out, sharing{id: id.Str(), slices: int(slices), start: start, reached: map[string]Reached{}, skipped: missed})
		return errors.Join(err, failed)
	})
	for i := range out {
		s := &out[i]
		if err == nil {
			err = eachStored(c, in, SliceKey(s.id, ""), func(slice string, doc value.Value) error {
				r, found, err := ReachedIn(doc, "reached")
				if found {
					s.reached[slice] = r
				}
				return err
			})
		}
	}
	return out, err
}

// skipShared counts messages that go before a slice has handled them.
func (k *cleaning) skipShared(b *Batch) {
	for i := range k.shared {
		if s := &k.shared[i]; s.needs(b.Stamp) {
			s.skipped += uint64(messagesIn(b.Data))
			k.work.Puts = append(k.work.Puts, sequencer.Put{Key: skippedBy(k.core, k.in, s.id), Value: codec.AppendUvarint(nil, s.skipped)})
		}
	}
}

// eachStored visits the documents whose keys begin with a prefix, by the rest of their keys.
func eachStored(c *Core, in *schema.Collection, prefix string, visit func(rest string, doc value.Value) error) error {
	space := c.keys.Document(nil, in.Number, prefix)
	return each(c.db, space, layout.End(space), func(key, record []byte) error {
		if codec.RecordHidden(record) {
			return nil
		}
		doc, err := value.Parse(codec.RecordText(record), storedLimits)
		if err != nil {
			return corrupt(key, err)
		}
		return visit(string(key[len(space):]), doc)
	})
}

// advancesSlice tells whether a transaction has handled messages of a global subscription. Those are delivered again after its location
// was shut out, so what came of them must not be committed again.
func advancesSlice(changes []codec.Change) bool {
	for i := range changes {
		if changes[i].Kind == codec.Document && changes[i].Collection == SlicesCollection && strings.HasPrefix(changes[i].Key, "s:") {
			return true
		}
	}
	return false
}
