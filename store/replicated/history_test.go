package replicated

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/anishathalye/porcupine"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// The violations that history.check reports.
var (
	errLost      = errors.New("an acknowledged batch is lost")
	errTwoOwners = errors.New("batches of two concurrent owners both took effect")
	errUnequal   = errors.New("stores differ at the same position")
	errStale     = errors.New("the history is not linearizable")
	errSuccessor = errors.New("a delegate has read a batch of its successor")
)

// writer is a client on the owner (the writing leader). It numbers its batches from an in-memory counter, so if the writes of
// two owners take effect concurrently, a number appears twice.
type writer struct {
	*process
	owner     *Owner
	apply     func(kv.Batch) (kv.Pending, error)
	writeLock semaphore
	sequence  int
}

func newWriter(p *process, owner *Owner) *writer {
	sequence, err := sequenceIn(owner)
	if err != nil {
		owner.end(err)
	}
	return &writer{p, owner, owner.Apply, newSemaphore(), sequence}
}

func sequenceIn(store kv.Reader) (int, error) {
	last, _, err := store.Get([]byte("sequence"))
	sequence, _ := strconv.Atoi(string(last))
	return sequence, err
}

// neverReturned is the return time of a write whose outcome the client does not know.
const neverReturned = math.MaxInt64

// write sets the key "register" to a unique name, stores the sequence number under that name, and records the operation in the
// history. padding enlarges the batch by that many bytes.
func (w *writer) write(padding int) error {
	w.writeLock.acquire()
	defer w.writeLock.release()
	h := &w.cluster.history
	call := h.now.Add(1)
	w.sequence++
	name, sequence := fmt.Sprint("w", call), []byte(strconv.Itoa(w.sequence))
	b := w.store.NewBatch()
	b.Set([]byte(name), sequence)
	b.Set([]byte("padding"), make([]byte, padding))
	b.Set([]byte("register"), []byte(name))
	b.Set([]byte("sequence"), sequence)
	_, err := w.apply(b)
	op := porcupine.Operation{Input: name, Call: call, Return: h.now.Add(1)}
	if err != nil {
		op.Return = neverReturned
	}
	h.add(op)
	return err
}

func (w *writer) read(confirm func() error) error {
	return w.cluster.history.read(confirm, w.owner.Get)
}

// read calls confirm, which must make the read linearizable, then reads the register with get and records the result.
func (h *history) read(confirm func() error, get func([]byte) ([]byte, bool, error)) error {
	call := h.now.Add(1)
	if err := confirm(); err != nil {
		return err
	}
	value, _, err := get([]byte("register"))
	if err == nil {
		h.add(porcupine.Operation{Output: string(value), Call: call, Return: h.now.Add(1)})
	}
	return err
}

func (w *writer) handOver(to *machine) error {
	_ = w.owner.Close()
	return w.replica.Transfer(w.ctx, to.member)
}

// history records the operations of clients and the digests of stores, for the checks at the end of a test.
type history struct {
	now          atomic.Int64 // logical, because many events share one instant of virtual time
	mu           sync.Mutex
	operations   []porcupine.Operation
	digests      sync.Map // store checksums by log index
	unequal      atomic.Bool
	sawSuccessor atomic.Bool // a follower that writes in place of the leader (a delegate) has read a batch of a later writer
}

func (h *history) add(op porcupine.Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations = append(h.operations, op)
}

// compareDigest records a violation if store differs from another store that was seen at the same log position.
func (h *history) compareDigest(store *pebble.DB) error {
	s := store.Snapshot()
	defer s.Close()
	position, err := PositionOf(s)
	if err != nil {
		return err
	}
	it, err := s.Scan(nil, nil)
	if err != nil {
		return err
	}
	var digest uint32
	for it.Next() {
		digest = crc32.Update(crc32.Update(digest, crc32.IEEETable, it.Key()), crc32.IEEETable, it.Value())
	}
	if err := it.Close(); err != nil {
		return err
	}
	if first, _ := h.digests.LoadOrStore(position.Index, digest); first != digest {
		h.unequal.Store(true)
	}
	return nil
}

// storedWrites returns the sequence number of each write.
func storedWrites(store kv.Reader) (map[string]string, error) {
	it, err := store.Scan([]byte("w"), []byte("x"))
	if err != nil {
		return nil, err
	}
	writes := map[string]string{}
	for it.Next() {
		writes[string(it.Key())] = string(it.Value())
	}
	return writes, it.Close()
}

var registerModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, written, read any) (bool, any) {
		if written != nil {
			return true, written
		}
		return read == state, state
	},
}

// check returns all violations, given the result of storedWrites for the final state.
func (h *history) check(stored map[string]string) (found error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var effective []porcupine.Operation
	for _, op := range h.operations {
		if name, isWrite := op.Input.(string); isWrite && stored[name] == "" {
			if op.Return == neverReturned {
				continue
			}
			found = errors.Join(found, fmt.Errorf("%w: %s", errLost, name))
		}
		effective = append(effective, op)
	}
	used := map[string]bool{}
	for _, sequence := range stored {
		if used[sequence] {
			found = errors.Join(found, fmt.Errorf("%w: number %s", errTwoOwners, sequence))
		}
		used[sequence] = true
	}
	if h.unequal.Load() {
		found = errors.Join(found, errUnequal)
	}
	if h.sawSuccessor.Load() {
		found = errors.Join(found, errSuccessor)
	}
	if !porcupine.CheckOperations(registerModel, effective) {
		found = errors.Join(found, errStale)
	}
	return found
}
