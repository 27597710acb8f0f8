package fabric

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// Retention deletes a stream's old messages, but waits for readers that are behind, so it needs their positions. Subscriptions record
// those. However, a pipeline (a stream processing job) has a subscription for at most one of its input streams: if it joins two, it keeps
// its position in the second itself. This file encodes such positions and finds them for retention.
//
// The field "starts" of a pipeline's definition has the initial positions. A pipeline runs as one or more partitions, and the stored
// state of each begins with its current positions:
//
//	inputPositionsTag | number of streams | for each: Collection.ID, checkpoint, each after its length | the rest of the state

// The names under which pipelines are stored.
const (
	pipelinesCollection        = "_pipelines"      // the definitions
	pipelineStatesCollection   = "_pipelinestates" // the local states of pipelines without a subscription, by the id in their definition
	PipelineSubscriptionPrefix = "pipeline-"       // a pipeline's subscription is named by this prefix and the pipeline's name
)

const inputPositionsTag = 0xf0

// InputPosition is the position of a pipeline's partition in an input without a subscription.
type InputPosition struct {
	StreamID   string // Collection.ID
	Checkpoint Checkpoint
}

// JoinInputPositions encodes a partition's state: the positions, followed by rest.
func JoinInputPositions(positions []InputPosition, rest []byte) []byte {
	if len(positions) == 0 {
		return rest
	}
	state := codec.AppendUvarint([]byte{inputPositionsTag}, uint64(len(positions)))
	for _, p := range positions {
		state = codec.AppendBytes(codec.AppendBytes(state, []byte(p.StreamID)), codec.AppendCheckpoint(nil, &p.Checkpoint))
	}
	return append(state, rest...)
}

// SplitInputPositions is the inverse of JoinInputPositions.
func SplitInputPositions(state []byte) (positions []InputPosition, rest []byte, err error) {
	if len(state) == 0 || state[0] != inputPositionsTag {
		return nil, state, nil
	}
	r := codec.NewReader("state of a pipeline", state[1:])
	for n := r.Uvarint(); n > 0 && r.Err() == nil; n-- {
		p := InputPosition{StreamID: string(r.Bytes())}
		checkpoint := r.Bytes()
		if r.Err() == nil {
			p.Checkpoint, err = codec.DecodeCheckpoint(checkpoint)
		}
		if err != nil {
			return nil, nil, err
		}
		positions = append(positions, p)
	}
	return positions, state[len(state)-r.Len():], r.Err()
}

// inputCheckpoint decodes the positions in a field of doc and returns that of one stream. It ignores damaged data, which the pipeline
// reports and which must not stop retention.
func inputCheckpoint(doc value.Value, field string, stream *schema.Collection) (Checkpoint, bool) {
	data, _ := base64.StdEncoding.DecodeString(stringField(doc, field))
	positions, _, _ := SplitInputPositions(data)
	if i := slices.IndexFunc(positions, func(p InputPosition) bool { return p.StreamID == stream.ID() }); i >= 0 {
		return positions[i].Checkpoint, true
	}
	return Checkpoint{}, false
}

// loadPipelines adds the pipelines that read the stream without a subscription to k.subscriptions, so that they hold back retention.
func (k *retentionRound) loadPipelines() error {
	return k.eachDocumentIn(pipelinesCollection, "", func(key string, definition value.Value) (err error) {
		name, _ := catalog.SplitKey(key)
		start, reads := inputCheckpoint(definition, "starts", k.coll)
		if !reads {
			return nil
		}
		s := globalSubscription{id: strings.Clone(stringField(definition, "id")), start: start, partitions: 1, checkpoints: map[string]Checkpoint{}}
		if s.skipped, err = readSkippedCount(k.core.db, skippedKey(k.core, k.coll, s.id)); err != nil { // messages that expired unread
			return err
		}
		collection, prefix := pipelineStatesCollection, s.id
		// If the pipeline has a subscription, its state is stored with that subscription's progress, which all locations share in
		// PartitionsCollection. There, keys that begin with "d:" declare subscriptions, and "slices" is their number of partitions.
		err = k.eachDocumentIn(PartitionsCollection, "d:", func(_ string, declaration value.Value) error {
			if spec, _ := declaration.Get("spec"); stringField(spec, "pipeline") == name && stringField(declaration, "name") == PipelineSubscriptionPrefix+name {
				n, _ := declaration.Get("slices")
				partitions, _ := n.Int64()
				collection, prefix, s.partitions = PartitionsCollection, PartitionKey(stringField(declaration, "id"), ""), int(partitions)
			}
			return nil
		})
		if err != nil || collection == pipelineStatesCollection && !k.runsHere(definition) {
			return err
		}
		k.subscriptions = append(k.subscriptions, s)
		return k.eachDocumentIn(collection, prefix, func(partition string, doc value.Value) error {
			if reached, found := inputCheckpoint(doc, "state", k.coll); found {
				s.checkpoints[partition] = reached
			}
			return nil
		})
	})
}

// runsHere reports whether a pipeline's list of locations is empty or includes this location.
func (k *retentionRound) runsHere(definition value.Value) bool {
	self, _ := k.core.Members().ByOrigin(k.core.Self())
	locations := stringField(definition, "locations")
	return locations == "" || slices.Contains(strings.Split(locations, ","), self.Name)
}

// eachDocumentIn visits the documents with a key prefix in a collection that may not exist. It parses only the fields that
// visit reads, which are valid during the visit.
func (k *retentionRound) eachDocumentIn(collection, prefix string, visit func(rest string, doc value.Value) error) error {
	coll, exists := k.core.schema.Collection(collection)
	if !exists {
		return nil
	}
	space := k.core.keys.Document(nil, coll.Number, prefix)
	return each(k.core.db, space, layout.End(space), func(key, record []byte) error {
		if codec.RecordHidden(record) {
			return nil
		}
		return visit(string(key[len(space):]), value.Lazy(codec.RecordText(record)))
	})
}
