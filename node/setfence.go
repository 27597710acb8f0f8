package node

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// The store of a set cannot know that the set was replaced while it was down. So the set asks before it opens its scopes. It asks over
// the mesh, on which a set answers during its own start.

// methodIsReplaced takes a setIdentity, and replies with a boolean.
const methodIsReplaced = "is-set-replaced"

type setIdentity struct{ Set, ID string }

var errNoWitness = errors.New("no other set or location has confirmed that this set was not replaced: start one, or if you are sure, set machine.start-alone for this start")

// checkNotReplaced runs once the system fabric is open. A cold start waits for an answer, but a takeover must not depend on other sets.
func (s *replicaSet) checkNotReplaced(ctx context.Context) error {
	if !s.isFurther() && !s.mayBeReplacedFirst() {
		return nil
	}
	n := s.node
	mayGoOn := n.shared.owned.Takeover || n.cfg.Machine.StartAlone || s.isUndecided() // a restored set waits for all others later
	var warnAt time.Duration
	for attempt := 0; ; attempt++ {
		if err := s.askIfReplaced(ctx); !errors.Is(err, errNoWitness) {
			return err
		}
		if mayGoOn {
			return nil
		}
		if now := n.env.Clock.Monotonic(); now >= warnAt {
			warnAt = now + setWaitTimeout/2
			n.log.Warn("this set waits before it serves", "because", errNoWitness)
		}
		if err := env.Sleep(ctx, n.env.Clock, backoff.Policy{Min: copyPollInterval, Max: time.Second}.Delay(attempt)); err != nil {
			return err
		}
	}
}

// mayBeReplacedFirst reports whether the first set must ask. Only another location can have replaced it.
func (s *replicaSet) mayBeReplacedFirst() bool {
	return s.hasOthers() && len(s.node.peers()) > 0 && !s.node.shared.owned.Takeover && !s.node.shared.isDev() && !s.isUndecided()
}

func (s *replicaSet) askIfReplaced(ctx context.Context) error {
	n := s.node
	if s.isFurther() {
		ctx, cancel := context.WithTimeout(ctx, placeTimeout)
		defer cancel()
		if err := s.attach(ctx); err == nil || errors.Is(err, errSetReplaced) || errors.Is(err, setRemovedError{}) {
			return err
		}
	}
	id, _, err := n.registry.identity()
	if err != nil {
		return err
	}
	var addresses []string
	for _, set := range s.otherNames() {
		addresses = append(addresses, n.regions.addressOfSet(n.cfg.Location.Name, set))
	}
	for _, peer := range n.peers() {
		addresses = append(addresses, peer.Address)
	}
	ctx, cancel := context.WithTimeout(ctx, standingTimeout)
	defer cancel()
	replaced, errs := regionfeed.Each(addresses, func(address string) (bool, error) {
		return callAddress[bool](ctx, n, address, methodIsReplaced, setIdentity{s.name, id.SetID})
	})
	err = errNoWitness
	for i := range addresses {
		if replaced[i] {
			return s.stopReplaced()
		}
		if errs[i] == nil {
			err = nil
		}
	}
	return err
}

func (d *regionDirectory) addressOfSet(location, set string) string {
	return d.node.address(endpointOf(location, set), d.endpointAddresses()[mesh.Endpoint(location, set)])
}

// callAddress makes a call over the mesh whose request and reply are JSON.
func callAddress[Reply any](ctx context.Context, n *Node, address, method string, request any) (reply Reply, err error) {
	body, _ := json.Marshal(request) // it always encodes
	if body, err = n.transport.Call(ctx, address, method, body); err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

func answerIsReplaced(ctx context.Context, n *Node, location string, body []byte) ([]byte, error) {
	var asker setIdentity
	if err := json.Unmarshal(body, &asker); err != nil {
		return nil, &mesh.CallError{Code: "malformed", Message: err.Error()}
	}
	// Two further sets that were replaced together must not confirm each other.
	if !n.regions.hasSystemData() || n.sets.isFurther() && asker.Set != firstSet && !n.started.Load() {
		return nil, &mesh.CallError{Code: cluster.CodeNotYet, Message: "it is starting"}
	}
	system := n.fabricByID(systemID).fabric
	sets, setsErr := readSets(system, location)
	_, replaced, err := system.Get(ctx, locationsCollection, replacedSetKey(location, asker.ID))
	if err := errors.Join(setsErr, err); err != nil {
		return nil, err
	}
	return json.Marshal(replaced && sets[asker.Set].ID != asker.ID) // a restore brings the id of a first set back
}

// stopReplaced ends a set for good.
func (s *replicaSet) stopReplaced() error {
	err := s.node.registry.updateIdentity(func(id *identityRecord) { id.Replaced = true })
	s.node.fail(errSetReplaced)
	return errors.Join(errSetReplaced, err)
}
