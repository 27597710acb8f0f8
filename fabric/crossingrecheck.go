package fabric

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
)

// An eviction loses the rows that only the evicted member had. A restore loses later rows, and brings back children whose parents have
// gone since. Both end a membership, so a scope in which one has ended makes the references between it and other scopes pending. Their
// activation then checks the stored rows, as after a declaration. A reference that has become active since
// ignores the request, so each start can repeat it.

const maxRecheckPause = time.Minute

// recheck is a request to one scope about its references to a collection.
type recheck struct{ parents, scope string }

// announceLosses runs until ctx ends. It sets no timer while there is nothing to announce.
func (x Crossings) announceLosses(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer x.Fabric.Observers().Watch(schema.Replicated, changed)()
	announced := map[recheck]int64{}
	for pause := stablePollInterval; ctx.Err() == nil; pause = min(2*pause, maxRecheckPause) {
		timer := x.Fabric.cfg.Env.Clock.Timer(pause)
		if x.announceLoss(ctx, announced) == nil {
			timer.Stop()
			pause = stablePollInterval
		}
		select {
		case <-changed:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// announceLoss sends, at the anchor, the requests for the last ended membership that announced does not have.
func (x Crossings) announceLoss(ctx context.Context, announced map[recheck]int64) (err error) {
	f := x.Fabric
	self, members := f.Membership()
	var lostMs int64
	for _, m := range members.Closed() {
		lostMs = max(lostMs, m.Closed.Time.Millis())
	}
	if lostMs == 0 || self != members.Anchor() || f.cfg.Peers == nil {
		return nil
	}
	requests, err := x.rechecks()
	for _, r := range requests {
		if announced[r] == lostMs {
			continue
		}
		if !x.allKnowRechecks() {
			return failure(UpgradeNeeded, "some location is unreachable, or runs an older version")
		}
		failed := f.pipeline.drive(ctx, spanning.Recheck(r.parents, r.scope, lostMs))
		if err = errors.Join(err, failed); failed == nil {
			announced[r] = lostMs
		}
	}
	return err
}

// allKnowRechecks asks the parent fabric, whose members include those of all its scopes. An older version would confirm the request, and do nothing.
func (x Crossings) allKnowRechecks() bool {
	f := x.Fabric
	if f.Scope.Region != "" {
		f = f.Scope.Parent()
	}
	return f.FeatureLevel() >= feature.Repairs
}

// rechecks lists the references to this scope's rows, and those of its own rows. It reads the parent's schema, which has all collections.
func (x Crossings) rechecks() (all []recheck, _ error) {
	own, definitions := x.Fabric.Scope.Region, x.Fabric.cfg.Peers.Schema()
	if definitions == nil {
		return nil, errNoPeers
	}
	var scopes []string
	for _, parents := range definitions.All() {
		crossing := slices.DeleteFunc(slices.Clone(parents.ReferencedBy), func(fk *schema.ForeignKey) bool { return !fk.MayCross() })
		if len(crossing) > 0 && scopes == nil {
			names, err := x.Fabric.cfg.Peers.Regions()
			if err != nil {
				return nil, err
			}
			scopes = append(names, "")
		}
		for _, scope := range scopes {
			hasChildren := slices.ContainsFunc(crossing, func(fk *schema.ForeignKey) bool { return isStoredIn(fk.From, scope) })
			if hasChildren && (scope == own || isStoredIn(parents, own)) {
				all = append(all, recheck{parents.Name, scope})
			}
		}
	}
	return all, nil
}

func isStoredIn(coll *Collection, scope string) bool {
	return coll.Placement == nil && scope == "" || coll.Placement != nil && scope != "" && coll.Placement.Includes(scope)
}

// deactivateReferences answers spanning.RecheckChildren. An activation that is under way may have read the parents before the loss,
// so the sender has to ask again after it.
func (s *crossingStage) deactivateReferences() (err error) {
	s.p, err = s.core.prepareSchema(func(current *schema.Schema) (writes []Write, _ error) {
		for _, from := range current.Referring(s.Request.Collection) {
			next := from.Activation
			next.Active, next.Rechecked = maps.Clone(next.Active), map[string]uint64{}
			maps.Copy(next.Rechecked, from.Activation.Rechecked)
			for _, fk := range from.Crossing {
				switch name := fk.PromiseName(); {
				case fk.To.Name != s.Request.Collection:
				case !from.Active(name):
					s.Reply.Busy = "a reference is not active yet"
				case next.Since[name] <= s.Request.LostMs:
					next.Rechecked[name] = next.Active[name]
					delete(next.Active, name)
				}
			}
			if len(next.Active) < len(from.Activation.Active) {
				change, err := setOptionIfUnchanged(from, schema.ExtraActive, next.Text())(current)
				if err != nil {
					return nil, err
				}
				writes = append(writes, change...)
			}
		}
		return writes, nil
	}, s.p.wallMs, s.p.inOrder)
	return err
}

// detachErased ends this scope's references to an erased data subject. The erasure has done so, but a restore can bring them back.
func (x Crossings) detachErased(ctx context.Context, r spanning.Reference) error {
	definitions := x.Fabric.cfg.Peers.Schema()
	if definitions == nil {
		return errNoPeers
	}
	parents, exists := definitions.Collection(r.Collection)
	if !exists {
		return nil
	}
	subject, _ := region.SubjectOf(parents.Placement.WholeKeys(r.Key)[0])
	home, _ := region.OfKey(subject)
	asker := spanning.Asker{Directory: x.Fabric.cfg.Peers, Scope: home, Selection: spanning.Selection{Subject: region.RecordKey(subject)}}
	_, err := x.search(ctx, asker.Detach, searchOf(parents, x.Fabric.Scope.Region))
	return err
}
