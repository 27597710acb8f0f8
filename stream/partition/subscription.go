package partition

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// Consumers in Paris and Tokyo can share one subscription to a replicated stream, much like a Kafka consumer group. Such a global
// subscription divides the messages into partitions, and one location at a time owns each partition: its home. A location takes over
// a partition by writing a new term, a random fencing token. It then advances the partition's checkpoint only while it is the home
// and the term is unchanged.
//
// This file accesses that state in fabric.PartitionsCollection. One document there declares the subscription, and one per partition
// holds the term and the checkpoint (in the field "reached").

// Subscription is the declaration of a global subscription.
type Subscription struct {
	Log   stream.Log // the stream
	Name  string
	ID    string // changes when the subscription is repositioned or created again, which gives it new partitions
	Spec  stream.Spec
	Count int        // the number of partitions; 0 for one per publishing replica (clock.Origin)
	Start Checkpoint // where a partition without a checkpoint begins

	key string // key of the declaration's document
	rev string // revision of that document; empty if it is not stored yet
}

// StoredAt returns the timestamp of the last commit that wrote the declaration.
func (s *Subscription) StoredAt() clock.Stamp {
	stamp, _, _ := fabric.ParseRev(s.rev)
	return stamp
}

// NewID returns a random identifier, such as that of a subscription or a term.
func NewID(r env.Rand) string {
	return strconv.FormatUint(r.Uint64(), 36) + strconv.FormatUint(r.Uint64(), 36)
}

func closeView(v *fabric.View) { _ = v.Close() }

// Lookup returns the global subscription with a name, or nil if there is none.
func Lookup(l stream.Log, name string) (*Subscription, error) {
	v, coll, err := l.Open()
	if err != nil {
		return nil, err
	}
	defer closeView(v)
	if _, exists := v.Collection(fabric.PartitionsCollection); !exists {
		return nil, nil
	}
	d, found, err := v.Get(fabric.PartitionsCollection, fabric.SubscriptionKey(coll, name))
	if err != nil || !found {
		return nil, err
	}
	return decodeSubscription(l, name, &d)
}

// Each visits the global subscriptions of a stream.
func Each(l stream.Log, visit func(*Subscription) error) error {
	return EachOther(l, "", "", visit)
}

// EachOther visits the global subscriptions whose names have a prefix, except one.
func EachOther(l stream.Log, prefix, except string, visit func(*Subscription) error) error {
	return eachDeclaration(l, prefix[:len(prefix)/3*3], func(d *fabric.Document) error {
		name, _ := value.Lazy(d.Text).Get("name")
		if name.Str() == except || !strings.HasPrefix(name.Str(), prefix) {
			return nil
		}
		s, err := decodeSubscription(l, strings.Clone(name.Str()), d)
		if err != nil {
			return err
		}
		return visit(s)
	})
}

// CountSubscriptions returns the number of global subscriptions of a stream, without decoding them.
func CountSubscriptions(l stream.Log) (n int, err error) {
	err = eachDeclaration(l, "", func(*fabric.Document) error { n++; return nil })
	return n, err
}

// eachDeclaration needs a namePrefix whose length is a multiple of 3, because the keys have the names in base64.
func eachDeclaration(l stream.Log, namePrefix string, visit func(*fabric.Document) error) error {
	v, coll, err := l.Open()
	if err != nil {
		return err
	}
	defer closeView(v)
	if _, exists := v.Collection(fabric.PartitionsCollection); !exists {
		return nil
	}
	prefix := fabric.SubscriptionKey(coll, namePrefix)
	var visitErr error
	err = v.Each(fabric.PartitionsCollection, prefix, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		visitErr = visit(&d)
		return visitErr == nil
	})
	return errors.Join(err, visitErr)
}

func decodeSubscription(l stream.Log, name string, d *fabric.Document) (*Subscription, error) {
	doc, err := d.Value()
	if err != nil {
		return nil, err
	}
	id, _ := doc.Get("id")
	n, _ := doc.Get("slices") // the stored name of Count
	spec, _ := doc.Get("spec")
	count, _ := n.Int64()
	s := &Subscription{Log: l, Name: name, ID: id.Str(), Count: int(count), key: d.Key, rev: d.Rev()}
	if s.Start, _, err = fabric.CheckpointIn(doc, "start"); err == nil {
		err = json.Unmarshal(value.AppendJSON(nil, spec), &s.Spec)
	}
	return s, err
}

// IsStored reports whether the declaration was read from the store.
func (s *Subscription) IsStored() bool { return s.rev != "" }

// Seek gives the subscription a new ID and moves its start to from, a position that stream.Seek accepts. Write stores the change.
func (s *Subscription) Seek(v *fabric.View, coll *fabric.Collection, from string, r env.Rand) (err error) {
	if s.Start, err = StartAt(v, coll, from); err != nil {
		return err
	}
	s.key, s.ID = fabric.SubscriptionKey(coll, s.Name), NewID(r)
	return nil
}

// Write returns the write that stores the declaration. It conflicts with any change since the declaration was read.
func (s *Subscription) Write() (fabric.Write, error) {
	text, err := json.Marshal(&s.Spec)
	if err != nil {
		return fabric.Write{}, err
	}
	spec, err := value.Parse(text, value.DefaultLimits)
	doc := value.Object(value.Member{Name: "id", Value: value.String(s.ID)}, value.Member{Name: "name", Value: value.String(s.Name)},
		value.Member{Name: "slices", Value: value.Int(int64(s.Count))}, value.Member{Name: "spec", Value: spec},
		value.Member{Name: "start", Value: value.String(fabric.CheckpointText(&s.Start))})
	w := fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, s.key, doc)
	if s.IsStored() {
		w.Op, w.IfRev = fabric.Replace, s.rev
	}
	return w, err
}

// removeTransaction returns the transaction that removes a declaration or the document of a partition.
func removeTransaction(key string) fabric.Transaction {
	w := fabric.NewWrite(fabric.Remove, fabric.PartitionsCollection, key, value.Value{})
	w.IgnoreAbsent = true
	return fabric.Transaction{Writes: []fabric.Write{w}}
}

// Verify fails with delivery.ErrRepositioned if the subscription was removed or repositioned since it was read.
func (s *Subscription) Verify() error {
	current, err := Lookup(s.Log, s.Name)
	if err == nil && (current == nil || current.ID != s.ID) {
		return delivery.ErrRepositioned
	}
	return err
}

// Partitions lists the partitions. With one per replica, replicas that have left the fabric keep theirs, because their messages may
// not all be handled.
func (s *Subscription) Partitions() []Partition {
	_, members := s.Log.Fabric.Membership()
	var origins []clock.Origin
	for _, m := range members.Members() {
		origins = append(origins, m.Origin)
	}
	return All(s.Count, origins)
}

// Key returns the key of a partition's document, which is also its name in delivery.Subscriptions.
func (s *Subscription) Key(p Partition) string { return fabric.PartitionKey(s.ID, p.Name) }

// Home returns the location that alone may write the document of a partition, as far as this location knows.
func (s *Subscription) Home(p Partition) (clock.Origin, error) {
	return s.Log.Core.Promises().Home(fabric.PartitionsCollection, s.Key(p))
}

// Record is the stored state of a partition.
type Record struct {
	Term       string     // empty if no location has claimed the partition
	Checkpoint Checkpoint // the start of the subscription if none is stored
	State      []byte     // what a stream processing job stores along with the checkpoint
	// Final says that the partition has ended. If its location rejoins the fabric, which makes it a new replica with a new
	// partition, the job continues there from State.
	Final bool
}

// Record reads the stored state of a partition.
func (s *Subscription) Record(v *fabric.View, p Partition) (Record, error) {
	r, doc, err := s.readHeader(v, p)
	if err != nil {
		return r, err
	}
	r.Final = fabric.PartitionIsFinal(doc)
	r.State, err = fabric.StateIn(doc)
	return r, err
}

// readHeader reads the term and the checkpoint of a partition, and leaves the state, which can be large, in doc.
func (s *Subscription) readHeader(v *fabric.View, p Partition) (r Record, doc value.Value, err error) {
	if r.Term, doc, err = s.readTerm(v, p); err != nil {
		return r, doc, err
	}
	var found bool
	if r.Checkpoint, found, err = fabric.CheckpointIn(doc, "reached"); !found {
		r.Checkpoint = s.Start
	}
	return r, doc, err
}

// readTerm reads the term of a partition. doc is valid until the view is closed.
func (s *Subscription) readTerm(v *fabric.View, p Partition) (term string, doc value.Value, err error) {
	d, found, err := v.Get(fabric.PartitionsCollection, s.Key(p))
	if err != nil || !found {
		return "", value.Null(), err
	}
	doc = value.Lazy(d.Text)
	field, _ := doc.Get("term")
	return strings.Clone(field.Str()), doc, nil
}

// Status reads a partition's owner, term and checkpoint, for deciding which location should run it.
func (s *Subscription) Status(v *fabric.View, p Partition) (Status, error) {
	home, err := s.Home(p)
	if err != nil {
		return Status{}, err
	}
	r, _, err := s.readHeader(v, p)
	return Status{Partition: p, Key: s.Key(p), Home: home, Term: r.Term, Checkpoint: r.Checkpoint}, err
}

// ownership is like Status, but omits the checkpoint and reads the term only if self owns the partition. It looks up the owner
// before it opens a snapshot, so that the snapshot has the last term that the previous owner wrote.
func (s *Subscription) ownership(p Partition, self clock.Origin) (status Status, err error) {
	status = Status{Partition: p, Key: s.Key(p)}
	if status.Home, err = s.Home(p); err != nil || status.Home != self {
		return status, err
	}
	v, _, err := s.Log.Open()
	if err != nil {
		return status, err
	}
	defer closeView(v)
	status.Term, _, err = s.readTerm(v, p)
	return status, err
}

func (s *Subscription) self() clock.Origin {
	self, _ := s.Log.Fabric.Membership()
	return self
}
