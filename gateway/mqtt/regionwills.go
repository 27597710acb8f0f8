package mqtt

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A will to a placed or sharded stream is stored and published in the region of its topic; see mqttstore.WillCopies.

// copyDeletionDelay lets the wills of many connections share the calls that delete their copies.
const copyDeletionDelay = time.Second

func (s *Server) willCopies(c *api.Call, regionName string) mqttstore.WillCopies {
	return mqttstore.WillCopies{Service: s.service, Call: c, Region: regionName}
}

// hasRegionForCopy reports whether some member of the will's region is known to store copies. One of 0.4.0 declines them, and the call
// goes to the next.
func (w *will) hasRegionForCopy(c *api.Call) bool {
	return w.repeatable || w.copyAt != "" || mqttstore.MayCopyWills(c)
}

// checkWillCopy stores the will again if the member that had its copy has left the region.
func (n *session) checkWillCopy() {
	w := n.will
	if w == nil || w.storing.Load() || w.copyAt == "" {
		return
	}
	c := n.copyCall()
	if members, err := n.server.willCopies(c, w.stored.Region).Members(); err == nil && len(members) > 0 && !slices.Contains(members, w.copyAt) {
		n.retryStoreWill(c, w, api.Fail(api.RegionUnreachable, "%s has left region %s", w.copyAt, w.stored.Region))
	}
}

// loadMessage reads the message of a recovered will from its region. It reports false if there is nothing to publish.
func (all *willScheduler) loadMessage(ctx context.Context, c *api.Call, w *will) (found bool, _ error) {
	if !w.lacksMessage {
		return true, nil
	}
	m, err := all.server.willCopies(c, w.stored.Region).Load(ctx, w.stored.PublishedAt, w.record)
	if m == nil {
		if err == nil && w.stored.PublishedAt == "" {
			all.server.log.Warn("the will of an MQTT client is not published: its region never got it, has lost it, or has erased its data subject",
				"fabric", c.FabricName, "region", w.stored.Region, "client", w.client)
		}
		return false, err
	}
	w.stored.WillMessage, w.message, w.lacksMessage = *m, m.Publication(), false
	return true, nil
}

// publishInRegion publishes a will to a placed stream. Its first attempt stores the copy again, because the member that had it may be down
// or gone. That member is on disk before it is asked, and all later attempts go to it, so none publishes the will twice.
func (all *willScheduler) publishInRegion(ctx context.Context, r *api.Request, w *will, m api.Publication, stream *api.PlacedRows) error {
	var name string
	err := r.DoNested(publishOperation, m.Stream, func() (err error) {
		name, err = stream.AuthorizeMessage(&m)
		return err
	})
	if err != nil {
		return err
	}
	message := mqttstore.WillMessageOf(&m)
	if w.repeatable = true; w.stored.PublishedAt == "" {
		next := *w.stored
		next.Region, next.WillMessage = name, message
		if next.PublishedAt, err = all.server.willCopies(r.Call, name).Store(ctx, w.record, &message, true); err != nil {
			return err
		}
		if err := w.store.PutWill(w.record, &next); err != nil {
			return err
		}
		w.stored = &next
		charge(r.Call, []api.Publication{m})
	}
	return all.server.willCopies(r.Call, w.stored.Region).Publish(ctx, w.stored.PublishedAt, w.record, &message)
}

// deleteEndedCopies starts deleting the copies of a fabric's removed wills. The next start of the fabric resumes what a stop interrupts.
func (all *willScheduler) deleteEndedCopies(c *api.Call) {
	store := mqttstore.ForWills(all.server.stores, c)
	if !store.HasEndedCopies() {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	_, running := all.deleting[c.Fabric]
	if all.deleting[c.Fabric] = true; running || all.closed {
		return
	}
	c = &api.Call{Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric}
	all.waiters.Go(func() {
		for pause, failed := copyDeletionDelay, false; all.beginDeletion(c, store, failed) && env.Sleep(all.lifetime, all.server.clock, pause) == nil; {
			pause = copyDeletionDelay
			if failed = !store.DeleteEndedCopies(all.lifetime, c); failed {
				pause = willWriteBackoff
			}
		}
	})
}

// beginDeletion reports whether another round of deleteEndedCopies is due, and ends its entry in deleting if not.
func (all *willScheduler) beginDeletion(c *api.Call, store *mqttstore.Store, failed bool) bool {
	closed := store.IsClosed()
	all.mu.Lock()
	defer all.mu.Unlock()
	if closed || !failed && !all.deleting[c.Fabric] {
		delete(all.deleting, c.Fabric)
		return false
	}
	all.deleting[c.Fabric] = false
	return true
}
