package replicated

import (
	"errors"
	"sync"

	"github.com/selvedge-db/selvedge/store/kv"
)

// The machines of a location replicate one key-value store with Raft. The leader (Owner) can make a follower (Delegate) the writer of
// some keys. That follower sends its write batches to the leader, which commits them. To take the keys back, the leader commits a
// fence: a log record that stops the Delegate before its replica applies any batch of the next writer.

// ErrRevoked refuses the batches of a Grant after Revoke.
var ErrRevoked = errors.New("the owner has revoked the delegation")

// Token identifies a Grant to the machine that uses it.
type Token struct {
	Epoch     uint64 `json:"epoch"`     // identifies the Owner's period of leadership
	Number    uint64 `json:"number"`    // unique within the epoch
	Start     Commit `json:"start"`     // covers the batches of earlier writers
	LastIndex uint64 `json:"lastIndex"` // the log's last index at the time of the grant; the fence comes after it
}

// Grant is the leader's side of one delegation. It commits the Delegate's batches until it is revoked.
type Grant struct {
	owner    *Owner
	token    Token
	applying sync.WaitGroup

	mu      sync.Mutex
	revoked bool
}

// Grant lets another machine write. The previous writer of the same keys must have finished.
func (o *Owner) Grant() *Grant {
	start, err := o.latestCommit()
	if err != nil { // the Owner is no longer usable, and no Delegate begins with the zero Token
		return &Grant{owner: o, revoked: true}
	}
	return &Grant{owner: o, token: Token{o.epoch.Load(), o.grants.Add(1), start, o.replica.raft.LastIndex()}}
}

// Token returns what Replica.Delegate needs.
func (g *Grant) Token() Token { return g.token }

// Apply commits a batch that the Delegate has sent. through is the Owner, or a store that wraps it.
func (g *Grant) Apply(through kv.DB, batch []byte) (Commit, error) {
	if !g.beginApply() {
		return Commit{}, ErrRevoked
	}
	defer g.applying.Done()
	if err := errors.Join(g.owner.Err(), checkBatch(batch)); err != nil {
		return Commit{}, err
	}
	b := through.NewBatch()
	for op := range operationsOf(batch) {
		switch op.Kind {
		case kv.OpSet:
			b.Set(op.Key, op.Value)
		case kv.OpDelete:
			b.Delete(op.Key)
		case kv.OpDeleteRange:
			b.DeleteRange(op.Key, op.Value)
		}
	}
	if err := applySynced(through, b); err != nil {
		return Commit{}, err
	}
	return g.owner.latestCommit()
}

func (g *Grant) beginApply() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.revoked {
		g.applying.Add(1)
	}
	return !g.revoked
}

// Revoke refuses further batches, waits for those under way, and commits the fence that ends the Delegate. It needs no
// answer from that machine, may be repeated, and fails only if the Owner is no longer usable.
func (g *Grant) Revoke() error {
	g.mu.Lock()
	g.revoked = true
	g.mu.Unlock()
	g.applying.Wait()
	return g.owner.commit(leaseRecord, encodeFence(g.token.Number))
}
