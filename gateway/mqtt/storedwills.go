package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/credential"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// A will is on disk before CONNACK, and leaves it with its publication, a normal DISCONNECT or the client's next connection. So the wills
// that a fabric has when it starts belong to connections that a crash has ended. No password or key is stored with them.

const (
	// maxCatchUpWait is how long recovered wills wait for the other locations, to which their clients may have moved.
	maxCatchUpWait    = 30 * time.Second
	willRecoveryPause = time.Second
	willStorePause    = time.Second
	willWriteBackoff  = 10 * time.Second
	// willCopyTimeout is how long CONNACK waits for the region of a will.
	willCopyTimeout = 2 * time.Second
)

// storeWill stores the will of a connection in place of those of the client's earlier ones. A failure refuses no client: the will is still
// published unless the location crashes before a retry succeeds.
func (n *session) storeWill() {
	all, w := n.server.wills, n.will
	if w != nil {
		m, _ := n.toPublication(&w.packet) // readWill has checked it
		w.stored = &mqttstore.Will{Chain: n.envelope.Device.Chain(), SignedInAt: n.server.service.Now(), ConnectedAt: w.connectedAt,
			Delay: min(w.packet.Properties.WillDelayInterval, n.expirySeconds), Expiry: w.packet.Properties.MessageExpiryInterval,
			WillMessage: mqttstore.WillMessageOf(&m)}
		w.store, w.record = n.hub.store, mqttstore.WillKey(&n.call, n.clientID, fmt.Sprint(all.runMark(), all.connections.Add(1)))
	}
	c := n.copyCall()
	if err := n.writeWill(c, w); err != nil {
		n.retryStoreWill(c, w, err)
	}
}

// writeWill is one attempt of storeWill. w is nil for a connection without a will.
func (n *session) writeWill(c *api.Call, w *will) (err error) {
	defer n.server.wills.deleteEndedCopies(c)
	if w == nil {
		return n.hub.store.ReplaceWill(c, n.clientID, "", nil)
	}
	if !w.recorded {
		if placed := n.server.service.Scopes.Placed(c, w.stored.Stream); placed != nil {
			w.stored.Region, err = placed.RegionOfMessage(w.stored.Key)
		}
		if err != nil {
			return cmp.Or(w.store.ReplaceWill(c, n.clientID, w.record, nil), err)
		}
		if err := w.store.ReplaceWill(c, n.clientID, w.record, w.stored); err != nil {
			return err
		}
		w.recorded = true
	}
	if w.stored.Region != "" {
		ctx, cancel := context.WithTimeout(n.ctx, willCopyTimeout)
		defer cancel()
		w.copyAt, err = n.server.willCopies(c, w.stored.Region).Store(ctx, w.record, &w.stored.WillMessage, false)
	}
	return err
}

// retryStoreWill reports why a will is not stored, and keeps trying for as long as its connection lasts.
func (n *session) retryStoreWill(c *api.Call, w *will, err error) {
	s := n.server
	if w != nil {
		s.log.Warn("the will of an MQTT client is not stored yet, so a crash would lose it", "client", n.clientID, "error", err)
		s.metrics.unstoredWills.Add(1)
		w.storing.Store(true)
	}
	n.goroutines.Go(func() {
		for err != nil {
			if env.Sleep(n.ctx, s.clock, willStorePause) != nil {
				break
			}
			err = n.writeWill(c, w)
		}
		if w != nil {
			s.metrics.unstoredWills.Add(-1)
			w.storing.Store(false)
		}
	})
}

// runMark is part of the keys of the wills that this server has stored.
func (all *willScheduler) runMark() string { return fmt.Sprintf(":%x:", all.server.stores.Started) }

// removeRecord deletes a stored will. It keeps trying while the location is unavailable, because the next start would publish the will.
func (all *willScheduler) removeRecord(c *api.Call, store *mqttstore.Store, key string) {
	if store.RemoveWill(key) == nil {
		all.deleteEndedCopies(c)
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return
	}
	all.waiters.Go(func() {
		for closing := false; !closing && !store.IsClosed(); {
			timer := all.server.clock.Timer(willWriteBackoff)
			select {
			case <-timer.C():
			case <-all.lifetime.Done():
				closing = true
			}
			if timer.Stop(); store.RemoveWill(key) == nil {
				all.deleteEndedCopies(c)
				return
			}
		}
	})
}

// RecoverWills schedules the wills of the connections that have ended with a crash. Call it when this machine begins to run the fabric of a
// call, with a context that ends when it stops to.
func (s *Server) RecoverWills(ctx context.Context, c *api.Call) {
	store := mqttstore.ForWills(s.stores, c)
	keys, err := store.Wills()
	if err != nil {
		s.log.Warn("the stored wills of MQTT clients cannot be read", "fabric", c.FabricName, "error", err)
	}
	s.wills.deleteEndedCopies(c)
	since := s.clock.WallMs()
	for len(keys) > 0 {
		if store.HasCaughtUp(since) || s.clock.WallMs() >= since+maxCatchUpWait.Milliseconds() {
			keys = slices.DeleteFunc(keys, func(key string) bool { return s.recoverWill(ctx, c, store, key) })
		}
		if len(keys) > 0 && env.Sleep(ctx, s.clock, willRecoveryPause) != nil {
			return
		}
	}
}

// recoverWill schedules a stored will. It reports false if that must be tried again: while its client connects, or the tenant has too
// many delayed wills.
func (s *Server) recoverWill(ctx context.Context, c *api.Call, store *mqttstore.Store, key string) (done bool) {
	s.mu.Lock() // a client that connects later finds the will among the delayed ones
	defer s.mu.Unlock()
	stored, err := store.Will(key)
	if err != nil {
		s.log.Warn("the stored will of an MQTT client cannot be read", "fabric", c.FabricName, "error", err)
	}
	if stored == nil {
		return true
	}
	w := s.recoveredWill(c, stored)
	w.store, w.record, w.lifetime = store, key, ctx
	s.wills.mu.Lock()
	isDelayed := s.wills.delayed[w.key] != nil
	s.wills.mu.Unlock()
	if isDelayed || s.sessions[w.key] != nil {
		return strings.Contains(key, s.wills.runMark())
	}
	return s.wills.postpone(w, time.Duration(stored.Delay)*time.Second)
}

func (s *Server) recoveredWill(c *api.Call, stored *mqttstore.Will) *will {
	w := &will{stored: stored, recovered: true, connectedAt: stored.ConnectedAt, size: len(stored.Payload) + len(stored.Properties) + willOverhead,
		key: sessionKeyOf(c, stored.Bearer, stored.Client), client: stored.Client, envelope: api.Envelope{Tenant: c.Tenant, MQTT: true}}
	w.packet.Properties.MessageExpiryInterval = stored.Expiry
	w.message, w.lacksMessage, w.repeatable = stored.Publication(), stored.Region != "", stored.Region != ""
	if stored.Chain != nil {
		w.envelope.Device = credential.StoredCertificate(s.authorities, stored.Chain, time.UnixMilli(stored.SignedInAt))
	}
	w.envelope.Fabric, w.envelope.Region = region.SplitFabric(c.FabricName)
	w.request = api.Request{Envelope: &w.envelope, Call: c, NotFoundIsRefusal: true}
	w.request.Adopt(s.service)
	return w
}

// signInRecovered gives a recovered will a fresh token of its client, because a delay can outlast any token.
func (w *will) signInRecovered() (err error) {
	if !w.recovered || w.envelope.Device != nil {
		return nil
	}
	w.envelope.Authorization, err = w.store.AuthorizationOf(w.stored)
	return err
}
