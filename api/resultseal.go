package api

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// The purge of a region does not reach the results that other scopes have stored of its rows. So these are encrypted, with a key that
// derives from one secret of each source. The purge destroys the secrets that are older than the erasure, and so does a drop.

const (
	// secretPeriodMs is how long a member issues one secret, and how long a machine then uses it.
	secretPeriodMs = 15_000
	secretLifeMs   = 2*secretPeriodMs + fabric.IdempotencyWindowMs + erasureMarginMs
	secretTimeout  = 2 * time.Second
	// volatileSecretID stands for a secret that only one process has. It replaces that of a source which cannot give a safe one.
	volatileSecretID = "volatile"
)

// resultSecrets has the secrets that this machine has used, in memory only. It is safe for concurrent use.
type resultSecrets struct {
	mu       sync.Mutex
	issued   map[secretName]issuedSecret
	fetching map[secretName]chan struct{} // closed when the fetch ends
	volatile string
}

// secretName has an empty id for the latest secret of a source.
type secretName struct{ tenant, fabric, source, creation, id string }

func (r resultSources) secretName(c *Call, source, id string) secretName {
	return secretName{c.Tenant, parentName(c.FabricName), source, r.creations[source], id}
}

type issuedSecret struct {
	sourceReply
	receivedMs int64
	askedMs    int64 // the end of the last fetch, which may have brought no secret
}

// isSafeFor reports whether the secret is older than the erasure of every subject that a request may have read since a time.
func (i issuedSecret) isSafeFor(readAtMs int64) bool {
	return i.Secret != "" && (i.receivedMs < readAtMs || i.ErasedMs < readAtMs-erasureMarginMs)
}

func (r *resultSecrets) get(name secretName) issuedSecret {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.issued[name]
}

// put records a fetch. A reply without a secret leaves the previous one in use.
func (r *resultSecrets) put(latest secretName, reply sourceReply, nowMs int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.issued == nil {
		r.issued = map[secretName]issuedSecret{}
	}
	maps.DeleteFunc(r.issued, func(_ secretName, old issuedSecret) bool { return old.askedMs+secretLifeMs < nowMs })
	secret := r.issued[latest]
	secret.askedMs = nowMs
	if reply.Secret != "" {
		byID := latest
		byID.id, secret.sourceReply, secret.receivedMs = reply.SecretID, reply, nowMs
		r.issued[byID] = secret
	}
	r.issued[latest] = secret
}

// lockFetch waits until no other request fetches a secret.
func (r *resultSecrets) lockFetch(ctx context.Context, name secretName) (unlock func(), _ error) {
	r.mu.Lock()
	for running := r.fetching[name]; running != nil; running = r.fetching[name] {
		r.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		r.mu.Lock()
	}
	defer r.mu.Unlock()
	if r.fetching == nil {
		r.fetching = map[secretName]chan struct{}{}
	}
	r.fetching[name] = make(chan struct{})
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.fetching[name])
		delete(r.fetching, name)
	}, nil
}

func (r *resultSecrets) volatileSecret(random env.Rand) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.volatile == "" {
		r.volatile = newSecret(random)
	}
	return r.volatile
}

// refresh fetches the current secrets of some sources. A timeout is remembered for a period too, so that it delays few requests.
func (r *resultSecrets) refresh(ctx context.Context, s *Service, c *Call, sources resultSources) {
	isFresh := func(name string) bool { return r.get(sources.secretName(c, name, "")).askedMs+secretPeriodMs > s.Now() }
	stale := slices.DeleteFunc(slices.Clone(sources.names), isFresh)
	if len(stale) == 0 {
		return
	}
	timeout := min(secretTimeout, mesh.TimeLeft(ctx, env.RealClock())/2)
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	caller := sourceCaller(s, c)
	fetch := func(name string) (reply sourceReply, _ error) {
		latest := sources.secretName(c, name, "")
		unlock, err := r.lockFetch(limited, latest)
		if err != nil {
			return reply, err
		}
		defer unlock()
		if isFresh(name) {
			return reply, nil
		}
		reply, err = askSource(limited, caller, name, sourceRequest{Issue: true, SinceMs: sources.readAtMs - erasureMarginMs})
		if isSilent := timeout == secretTimeout && limited.Err() != nil && ctx.Err() == nil; err == nil || isSilent {
			r.put(latest, reply, s.Now())
		}
		return reply, err
	}
	c.work.Wait(ctx, func() { regionfeed.Each(stale, fetch) }) // the volatile secret replaces a missing one
}

// resultSeal encrypts one result.
type resultSeal struct {
	resultSources
	ids, secrets []string // by source
	random       env.Rand
}

func newResultSeal(ctx context.Context, s *Service, c *Call, sources resultSources) *resultSeal {
	known, seal := &s.Compute.secrets, &resultSeal{resultSources: sources, random: s.rand}
	known.refresh(ctx, s, c, sources)
	for _, name := range sources.names {
		issued := known.get(sources.secretName(c, name, ""))
		if !issued.isSafeFor(sources.readAtMs) || issued.receivedMs+2*secretPeriodMs < s.Now() {
			issued.SecretID, issued.Secret = volatileSecretID, known.volatileSecret(s.rand)
		}
		seal.ids, seal.secrets = append(seal.ids, issued.SecretID), append(seal.secrets, issued.Secret)
	}
	return seal
}

func resultCipher(secrets []string) cipher.AEAD {
	key := sha256.Sum256([]byte(strings.Join(secrets, " ")))
	block, _ := aes.NewCipher(key[:]) // both fail only for other sizes
	aead, _ := cipher.NewGCM(block)
	return aead
}

// addTo adds the encrypted result to the document of its request.
func (r *resultSeal) addTo(doc value.Value, result []byte) value.Value {
	aead := resultCipher(r.secrets)
	nonce := env.Bytes(r.random, aead.NonceSize())
	list := func(words []string) value.Value { return value.String(strings.Join(words, " ")) }
	var creations []string
	for _, name := range r.names {
		creations = append(creations, r.creations[name])
	}
	return doc.With("sources", list(r.names)).With("aggregated", list(r.aggregated)).With("secrets", list(r.ids)).With("readAt", value.Int(r.readAtMs)).
		With("creations", list(creations)).With("result", value.String(base64.StdEncoding.EncodeToString(aead.Seal(nonce, nonce, result, nil))))
}

// unsealResult reverses addTo, if the sources allow that.
func unsealResult(ctx context.Context, s *Service, c *Call, doc value.Value) ([]byte, error) {
	field := func(name string) value.Value { v, _ := doc.Get(name); return v }
	list := func(name string) []string { return strings.Fields(field(name).Str()) }
	sources, ids := resultSources{names: list("sources"), aggregated: list("aggregated"), creations: map[string]string{}}, list("secrets")
	sources.readAtMs, _ = field("readAt").Int64()
	creations := list("creations")
	for i, id := range creations[:min(len(creations), len(sources.names))] {
		sources.creations[sources.names[i]] = id
	}
	known, secrets, missing := &s.Compute.secrets, make([]string, len(sources.names)), map[string]string{}
	for i, id := range ids[:min(len(ids), len(secrets))] {
		if secrets[i] = known.get(sources.secretName(c, sources.names[i], id)).Secret; id == volatileSecretID {
			secrets[i] = known.volatileSecret(s.rand)
		} else if secrets[i] == "" {
			missing[sources.names[i]] = id
		}
	}
	replies, err := sources.check(ctx, s, c, missing)
	if err != nil {
		return nil, err
	}
	for i, reply := range replies {
		if secrets[i] == "" {
			secrets[i] = reply.Secret
		}
	}
	return decryptResult(secrets, field("result").Str())
}

func decryptResult(secrets []string, text string) ([]byte, error) {
	aead := resultCipher(secrets)
	if sealed, err := base64.StdEncoding.DecodeString(text); err == nil && len(sealed) > aead.NonceSize() {
		if result, err := aead.Open(nil, sealed[:aead.NonceSize()], sealed[aead.NonceSize():], nil); err == nil {
			return result, nil
		}
	}
	return nil, resultNotKept("it shows another region or shard, which does not have the secret that decrypts it")
}
