package subject

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file exports the rows of a subject that are not placed documents: points, timers, retained messages, and the latest messages of
// compacted streams. Other messages stay in the source until they expire, because the offsets of their readers cannot follow them.

func otherCollections(v *fabric.View) (others []*fabric.Collection) {
	for _, c := range v.Ground().Schema.All() {
		if c.Placement != nil && (c.Series != nil || c.Stream != nil && c.Stream.Compact != 0) || c.Placement == nil && fabric.HasAttachments(c) {
			others = append(others, c)
		}
	}
	return others
}

func isOf(name, key string) bool {
	subject, _ := region.SubjectOf(key)
	return subject == name
}

func (e *export) addPoints(c *fabric.Collection) error {
	view, err := e.view.Points(c)
	if err != nil {
		return err
	}
	all, err := view.SelectSeries(func(_ int, text string) bool { return isOf(e.from, text) })
	if err != nil {
		return err
	}
	byNewName := map[string][]value.Value{}
	for _, keys := range all {
		byNewName[e.renameSeries(c, keys)] = keys
	}
	for _, name := range slices.Sorted(maps.Keys(byNewName)) {
		if err := e.addSeries(c, view, byNewName[name], name); err != nil {
			return err
		}
	}
	return nil
}

// renameSeries returns the values that name a series in the target, as a JSON array.
func (e *export) renameSeries(c *fabric.Collection, keys []value.Value) string {
	renamed := make([]value.Value, len(keys))
	for i, key := range keys {
		switch {
		case isOf(e.from, key.Str()):
			renamed[i] = value.String(e.to + key.Str()[len(e.from):])
		case c.Series.Keys[i] == c.Placement.By:
			renamed[i] = e.renameRegion(key)
		default:
			renamed[i] = e.rewrite(key)
		}
	}
	return string(value.AppendJSON(nil, value.Array(renamed...)))
}

// addSeries adds blocks of points. Members divide a series differently, so the position of a block is the time of its last point.
func (e *export) addSeries(c *fabric.Collection, view *points.View, keys []value.Value, newName string) error {
	const signBit = 1 << 63 // flipping it makes times sort as text
	prefix, from := section(c)+newName+"\n", int64(math.MinInt64)
	if text, resumes := strings.CutPrefix(e.after, prefix); resumes {
		last, err := strconv.ParseUint(text, 16, 64)
		if err != nil {
			return err
		}
		from = int64(last^signBit) + 1
	} else if prefix < e.after {
		return nil
	}
	source, _ := region.OfKey(e.from)
	shared := slices.ContainsFunc(keys, func(key value.Value) bool {
		of, _ := region.OfKey(key.Str())
		return of == source && !isOf(e.from, key.Str())
	})
	return view.EachBlock(keys, from, func(block []byte, times []int64) error {
		if shared {
			return obstaclef("a series of %s also belongs to another data subject", c.Name)
		}
		return e.visit(fmt.Sprintf("%s%016x", prefix, uint64(times[len(times)-1])^signBit), func() error {
			e.bytes += 8 * len(times) * (1 + len(c.Series.Values)) // the target decodes them
			return cmp.Or(e.checkPlacement(c), e.append(c, Document{Kind: kindPoints, Key: newName, Text: block}))
		})
	})
}

// eachAttachment visits the timers or retained messages of a subject. The document is valid during the visit.
func eachAttachment(v *fabric.View, c *fabric.Collection, name string, visit func(key string, doc value.Value) bool) error {
	source, _ := region.OfKey(name)
	return v.Each(c.Name, "", false, func(d fabric.Document) bool {
		doc := value.Lazy(d.Text)
		return fabric.Scope{Region: source}.SubjectOfAttachment(c, doc) != name || visit(strings.Clone(d.Key), doc)
	})
}

func (e *export) addAttachments(c *fabric.Collection) error {
	oldKeys := map[string]string{} // by the keys in the target
	err := eachAttachment(e.view, c, e.from, func(key string, doc value.Value) bool {
		if topic, _ := doc.Get("key"); c.Name != reserved.Timers {
			oldKeys[messages.RetainedKey(e.to+topic.Str()[len(e.from):])] = key
		} else {
			oldKeys[key] = key
		}
		return true
	})
	for keys := slices.Sorted(maps.Keys(oldKeys)); err == nil && len(keys) > 0; keys = keys[1:] {
		err = e.visit(section(c)+keys[0], func() error { return e.addAttachment(c, oldKeys[keys[0]], keys[0]) })
	}
	return err
}

func (e *export) addAttachment(c *fabric.Collection, key, newKey string) error {
	stored, _, err := e.view.Get(c.Name, key)
	if err != nil {
		return err
	}
	doc := value.Lazy(stored.Text)
	if c.Name == reserved.Timers {
		renamed, source := e.rewrite(doc), fabric.Scope{Region: LinkTo(e.from).Region}
		owner, _ := doc.Get("subject")
		second := fabric.SecondSubject(source.Region, owner.Str())
		if second != "" && second != e.from || !isOf(e.from, owner.Str()) && source.SubjectOfAttachment(c, renamed) != "" { // that one's erasure must find it
			return obstaclef("a timer also belongs to another data subject")
		}
		return e.append(c, Document{Kind: kindTimer, Key: newKey, Text: value.AppendJSON(nil, renamed.With("subject", value.String(e.to)))})
	}
	if stream, ok := e.view.Collection(strings.TrimSuffix(c.Name, fabric.RetainedSuffix)); ok && stream.Placement != nil {
		err = e.checkPlacement(stream)
	}
	topic, _ := doc.Get("key")
	doc = doc.Without(fabric.RetainedCopy).With("key", value.String(e.to+topic.Str()[len(e.from):])) // the copy has the old key
	return cmp.Or(err, e.append(c, Document{Kind: kindRetained, Key: newKey, Text: value.AppendJSON(nil, doc)}))
}

// latestMessage is the message that compaction keeps for a key.
type latestMessage struct {
	stamp   clock.Stamp
	message codec.Message
}

// latestMessages returns those of a subject by their keys, without tombstones.
func latestMessages(v *fabric.View, c *fabric.Collection, name string) (map[string]latestMessage, error) {
	latest := map[string]latestMessage{}
	var decodeErr error
	err := v.Batches(c, 0, func(b fabric.Batch) bool {
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for r.Next(&m) {
			if key := string(m.Key); isOf(name, key) && !b.Stamp.Less(latest[key].stamp) {
				m.Key, m.Properties, m.Payload = nil, bytes.Clone(m.Properties), bytes.Clone(m.Payload)
				latest[key] = latestMessage{b.Stamp, m}
			}
		}
		decodeErr = r.Err()
		return decodeErr == nil
	})
	maps.DeleteFunc(latest, func(_ string, l latestMessage) bool {
		return len(l.message.Payload) == 0 || l.message.JSON && string(bytes.TrimSpace(l.message.Payload)) == "null"
	})
	return latest, errors.Join(err, decodeErr)
}

func (e *export) addLatestMessages(c *fabric.Collection) error {
	latest, err := latestMessages(e.view, c, e.from)
	for keys := slices.Sorted(maps.Keys(latest)); err == nil && len(keys) > 0; keys = keys[1:] {
		suffix, l := keys[0][len(e.from):], latest[keys[0]]
		err = e.visit(fmt.Sprintf("%s%x", section(c), suffix), func() error {
			l.message.Key, l.message.EventTime = []byte(e.to+suffix), cmp.Or(l.message.EventTime, l.stamp.Time.Millis())
			if l.message.JSON && bytes.Contains(l.message.Payload, []byte(e.from)) {
				if content, err := value.Parse(l.message.Payload, value.DefaultLimits); err == nil { // otherwise it is too deep to rewrite
					l.message.Payload = value.AppendJSON(nil, e.rewrite(content))
				}
			}
			return cmp.Or(e.checkPlacement(c), e.append(c, Document{Kind: kindMessage, Text: codec.AppendMessage(nil, &l.message)}))
		})
	}
	return err
}

// planHandover returns the next transaction that retires the timers and compacted keys which the target has taken over.
func (s *State) planHandover(r *record, name string) (_ *fabric.Transaction, err error) {
	var writes []fabric.Write
	var tombstones []fabric.MessagesWrite
	for _, c := range otherCollections(s.view) {
		switch {
		case c.Name == reserved.Timers:
			err = eachAttachment(s.view, c, name, func(key string, doc value.Value) bool {
				expiry, _ := doc.Get("expireAt")
				pointer := value.Object().With("to", value.String(r.Next.Region)).With("expireAt", expiry.Clone())
				writes = append(writes, fabric.Write{Op: fabric.Expel, Collection: c.Name, Key: key},
					fabric.NewWrite(fabric.Upsert, c.Name, fabric.TimerLeftPrefix+strings.TrimPrefix(key, fabric.TimerArrivedPrefix), pointer))
				return len(writes) < maxRemovalWrites
			})
		case c.Stream != nil && len(tombstones) == 0:
			tombstones, err = tombstonesOf(s.view, c, name)
		}
		if err != nil {
			return nil, err
		}
	}
	r.NeedsHandover = len(writes)+len(tombstones) > 0
	t := r.transaction(writes...)
	t.Messages = tombstones
	return t, nil
}

func tombstonesOf(v *fabric.View, c *fabric.Collection, name string) ([]fabric.MessagesWrite, error) {
	latest, err := latestMessages(v, c, name)
	if err != nil || len(latest) == 0 {
		return nil, err
	}
	var encoded [][]byte
	for _, key := range slices.Sorted(maps.Keys(latest))[:min(len(latest), maxRemovalWrites)] {
		encoded = append(encoded, codec.AppendMessage(nil, &codec.Message{Key: []byte(key), Payload: []byte("null"), JSON: true}))
	}
	return []fabric.MessagesWrite{movedMessages(c.Name, encoded)}, nil
}

// movedMessages publishes encoded messages that triggers and pipelines skip.
func movedMessages(stream string, encoded [][]byte) fabric.MessagesWrite {
	head := codec.AppendMessagesHead(nil, codec.Producer{Name: messages.MovedTags(len(encoded))}, len(encoded))
	return fabric.MessagesWrite{Stream: stream, Batch: append(head, bytes.Join(encoded, nil)...), Stored: true}
}
