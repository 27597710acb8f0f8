package enduser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/value"
)

const (
	refreshInterval   = 5 * time.Minute  // between fetches while tokens arrive
	refetchInterval   = 10 * time.Second // between fetches for tokens that no known key has signed
	fetchTimeout      = 10 * time.Second
	missingKeyTimeout = 3 * time.Second // how long a request that needs new keys waits for them
	staleKeyTimeout   = time.Second     // how long a request waits if its key has not been confirmed for two refresh intervals
)

var errNoAnswer = errors.New("the provider has not answered yet")

// storedKeys is the copy of a provider's keys in the fabric.
type storedKeys struct {
	Source  string `json:"source"`
	Fetched int64  `json:"fetched"`
	JWKS    string `json:"jwks"`
}

// keyRing caches the public signing keys (JWKS) of a token issuer: the newest that this machine has fetched or found in the
// fabric. Keys never expire, so that a location that cannot reach the provider still verifies tokens.
type keyRing struct {
	registry      *Registry
	name          string
	definition    issuer.Definition
	keys          atomic.Pointer[issuer.Keys] // nil until keys are known; the pointer changes only when the keys do
	lastAttemptMs atomic.Int64                // when the last fetch ended, in Unix milliseconds

	mu         waitlock.Mutex
	fetchedMs  int64  // orders the keys against those that other locations store
	storedJWKS string // the JWKS that the fabric has
	lastFetch  *fetchAttempt
}

// fetchAttempt is one attempt to get the keys.
type fetchAttempt struct {
	done  chan struct{}
	began time.Duration
	ended bool  // guarded by keyRing.mu
	err   error // set before done is closed
}

// adopt takes the stored keys if they are newer.
func (k *keyRing) adopt(s storedKeys) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.storedJWKS = ""; s.Source != k.definition.KeySource() {
		return
	}
	if k.storedJWKS = s.JWKS; s.Fetched <= k.fetchedMs {
		return
	}
	if keys, err := issuer.ParseKeys([]byte(s.JWKS)); err == nil {
		k.install(keys, s.Fetched)
		k.lastAttemptMs.CompareAndSwap(0, s.Fetched)
	}
}

// install makes keys the current ones. The caller holds k.mu.
func (k *keyRing) install(keys *issuer.Keys, fetched int64) {
	k.fetchedMs = fetched
	if old := k.keys.Load(); old == nil || old.Text != keys.Text {
		k.keys.Store(keys)
		k.registry.cfg.Access().NotifyChange() // open feeds may depend on a key that is gone
	}
}

// age returns the time since the last attempt. A clock that was set back must not suspend fetching.
func (k *keyRing) age() time.Duration {
	return k.registry.now().Sub(time.UnixMilli(k.lastAttemptMs.Load())).Abs()
}

// current returns the keys, and renews old ones in the background. After a long pause it waits briefly for them, because the provider
// may have withdrawn a key long ago.
func (k *keyRing) current(ctx context.Context, f *fabric.Fabric) *issuer.Keys {
	if age := k.age(); age >= refreshInterval {
		var wait time.Duration
		if age >= 2*refreshInterval {
			wait = staleKeyTimeout
		}
		_ = k.refresh(ctx, f, refreshInterval, wait) // the known keys remain, and the fetch logs its error
	}
	return k.keys.Load()
}

// refresh starts a fetch unless one is running or has ended within interval. It waits for at most wait, counted from the start of that
// fetch, so a provider that hangs delays only the first requests.
func (k *keyRing) refresh(ctx context.Context, f *fabric.Fabric, interval, wait time.Duration) error {
	clock := k.registry.cfg.Clock
	k.mu.Lock()
	if k.lastFetch == nil || k.lastFetch.ended && k.age() >= interval {
		k.lastFetch = &fetchAttempt{done: make(chan struct{}), began: clock.Monotonic()}
		k.startFetch(f, k.lastFetch)
	}
	attempt, ended := k.lastFetch, k.lastFetch.ended
	k.mu.Unlock()
	if ended {
		return attempt.err
	}
	if wait -= clock.Monotonic() - attempt.began; wait <= 0 {
		return errNoAnswer
	}
	timer := clock.Timer(wait)
	defer timer.Stop()
	select {
	case <-attempt.done:
		return attempt.err
	case <-timer.C():
	case <-ctx.Done():
	}
	return errNoAnswer
}

func (k *keyRing) startFetch(f *fabric.Fabric, attempt *fetchAttempt) {
	r := k.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if attempt.err = r.ctx.Err(); attempt.err != nil {
		attempt.ended = true
		return
	}
	r.fetches.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
		defer cancel()
		keys, err := k.download(ctx)
		if err == nil {
			k.save(ctx, f, keys)
		} else if r.ctx.Err() == nil {
			r.cfg.Log.Warn("the keys of a token issuer could not be fetched; known keys stay in use", "fabric", f.Name(), "issuer", k.name, "error", err)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		k.lastAttemptMs.Store(r.cfg.Clock.WallMs())
		attempt.err, attempt.ended = err, true
		close(attempt.done)
	})
}

func (k *keyRing) download(ctx context.Context) (*issuer.Keys, error) {
	body, err := k.get(ctx, k.definition.KeySource())
	if err == nil && k.definition.JWKSURI == "" {
		var address string
		if address, err = k.definition.ParseDiscovery(body); err == nil {
			body, err = k.get(ctx, address)
		}
	}
	if err != nil {
		return nil, err
	}
	return issuer.ParseKeys(body)
}

func (k *keyRing) get(ctx context.Context, address string) ([]byte, error) {
	cfg := &k.registry.cfg
	request := requests.Request{URL: address, Method: http.MethodGet, Reply: "keys"} // with any Reply the sender reads the whole body
	answer, err := cfg.Send(ctx, &request, strconv.FormatInt(cfg.Clock.WallMs(), 36)+hashOf(address)[:16])
	if err == nil && answer.Status != http.StatusOK {
		err = fmt.Errorf("%s answers with the status %d, want 200", request.Host(), answer.Status)
	}
	return answer.Body, err
}

// save installs fetched keys, and stores them if the fabric's copy differs. If the fabric refuses the write, the next fetch tries again.
func (k *keyRing) save(ctx context.Context, f *fabric.Fabric, keys *issuer.Keys) {
	cfg := &k.registry.cfg
	k.mu.Lock()
	k.install(keys, max(cfg.Clock.WallMs(), k.fetchedMs+1))
	record, changed := storedKeys{Source: k.definition.KeySource(), Fetched: k.fetchedMs, JWKS: keys.Text}, k.storedJWKS != keys.Text
	k.mu.Unlock()
	current, _ := k.registry.currentIssuers(f) // nil after an error
	if t := current.find(k.name); !changed || t == nil || t.ring != k {
		return
	}
	s, err := scanIssuers(f)
	if err != nil || !s.has(k.name) {
		return
	}
	incarnations := s.incarnations[k.name]
	stored := incarnations[len(incarnations)-1].Key(k.name) // readAll returns the last
	write := fabric.NewWrite(fabric.Upsert, reserved.EndUsers, keysPrefix+stored, versionedDocument("cache", value.String(jsonText(record))))
	if _, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}}); err != nil {
		cfg.Log.Debug("the keys of a token issuer were not stored", "fabric", f.Name(), "issuer", k.name, "error", err)
		return
	}
	_, exists, err := f.Get(ctx, reserved.EndUsers, issuerPrefix+stored)
	if err == nil && !exists { // DropIssuer may have committed before the keys did
		_, err = f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{{Op: fabric.Remove, Collection: reserved.EndUsers, Key: write.Key, IgnoreAbsent: true}}})
	}
	if err != nil {
		cfg.Log.Debug("the keys of a dropped token issuer may remain stored", "fabric", f.Name(), "issuer", k.name, "error", err)
	}
}
