package fabric

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A write that changes nothing, such as SET NX on a held lock, must not take the key's home from the holder. Keys.Try lets the caller
// answer it as a read. If the refusal shows only after the home has arrived, the commit sends the home back.

// documentWithHome returns the document whose home counts for another. The members of a Redis key have that of the key's own document.
func documentWithHome(key string) string {
	if own, isRedis := keyPrefix(key); isRedis {
		return own
	}
	return key
}

// KeyTrial is what a write would do to the keys of this location.
type KeyTrial struct {
	Changes   bool     // it would write
	AllAbsent bool     // none of its keys existed
	Documents []string // the own documents of the keys that it has used, sorted
}

var errTrialEnded = errors.New("the trial of a write has ended")

// Try runs a write on a snapshot and discards its changes. It needs no home. Without changes, it returns when all that it saw is durable.
func (k *Keys) Try(ctx context.Context, collection string, run func(*KeyTx) error) (trial KeyTrial, _ error) {
	f := k.fabric
	core := f.Core()
	_, err := core.PrepareKeys(collection, f.pipeline.wall(), func(t *KeyTx) error {
		if t.fail(run(t)); t.err != nil {
			return t.err
		}
		trial.Changes, trial.AllAbsent = t.hasChanges(), !slices.ContainsFunc(t.keys, t.existed)
		for _, key := range t.keys {
			trial.Documents = append(trial.Documents, keyHome(key.own.id.Key))
		}
		slices.Sort(trial.Documents)
		return errTrialEnded
	})
	if !errors.Is(err, errTrialEnded) {
		return trial, f.pipeline.latch(err)
	}
	if trial.Changes {
		return trial, nil
	}
	return trial, f.Settle(ctx, core.applying.Load())
}

func (t *KeyTx) hasChanges() bool { return t.writes > 0 || t.cleared > 0 || t.flushed }

// existed reports whether a key was alive before the transaction.
func (t *KeyTx) existed(k *redisKey) bool {
	if at := k.own.stored.ExpiresMs; at != 0 {
		return at > t.nowMs
	}
	head, err := t.index.Head(k.own.id.Key)
	t.fail(err)
	return head.Type() != rediskey.None
}

// releaseHomes returns the homes of absent keys to the collection's owner, or each lock would leave a record behind. It also returns
// those that a refused write has acquired.
func (t *KeyTx) releaseHomes() error {
	if t.coll.Promises.Home != schema.HomeDocument {
		return nil
	}
	for _, k := range t.keys {
		switch home := t.prepared.needs.find(homeResource(t.coll, keyHome(k.own.id.Key)).name()); {
		case home == nil:
		case home.transferred && t.typeOf(k) == rediskey.None:
			t.fail(constraintCheck{t.core, t.prepared}.writeOwners("t:"+home.name, value.Null()))
		case t.requested[home.name] && !t.hasChanges() && k.own.record != nil && t.typeOf(k) != rediskey.None:
			t.fail(t.returnHome(k, home.name))
		}
	}
	return t.err
}

// returnHome transfers a home to the location that last wrote the key. The previous home may only have been another contender.
func (t *KeyTx) returnHome(k *redisKey, resource string) error {
	written, _ := codec.RecordRev(k.own.record)
	writer, state, promises := written.Origin, t.prepared.seen, &t.core.promises
	if writer == state.self || state.members.StateOf(writer) != member.Joined ||
		slices.Contains(promises.Outage().Unreachable, writer) || promises.owners.isPinned(resource, writer) {
		return nil
	}
	return constraintCheck{t.core, t.prepared}.writeOwners("t:"+resource, ownerDocument(writer))
}
