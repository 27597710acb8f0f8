package mqttstore

import (
	"cmp"
	"context"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// The topic and payload of a will to a placed or sharded stream may rest only in its region. So the connection's fabric stores the Will
// without them, and a member of the region stores the WillMessage as a copy. Publishing a copy deletes it in the same commit, so that
// call can be repeated. Once the Will is removed, its copies are deleted at all members.

var willCopyCall = call.Call[willCopyRequest, willCopyReply]{Method: "mqtt-will.1", From: call.AnyLocation, To: call.Region, Shows: region.RowData,
	ShowsFor: func(r *willCopyRequest) region.Data { return call.Unless(r.Key == "", region.RowData) }}

// willCopyRequest has one of Store, Load, Publish and Delete. Keys are those of wills in the caller's fabric.
type willCopyRequest struct {
	Key     string       `json:"key,omitempty"`
	Store   *WillMessage `json:"store,omitempty"`
	Load    bool         `json:"load,omitempty"`
	Publish *WillMessage `json:"publish,omitempty"` // the caller has checked the client's rights
	Delete  []string     `json:"delete,omitempty"`
}

type willCopyReply struct {
	Member  string       `json:"member"`
	Message *WillMessage `json:"message,omitempty"` // for Load
}

// WillCopies makes the calls for the copies of wills in one region. Call is in the parent.
type WillCopies struct {
	Service *api.Service
	Call    *api.Call
	Region  string
}

// MayCopyWills reports whether all locations of a call's fabric know the copies of wills.
func MayCopyWills(c *api.Call) bool { return !feature.Lacks(c.Fabric.FeatureLevel(), feature.Repairs) }

func (w WillCopies) send(ctx context.Context, to locationroute.Destination, r willCopyRequest) (willCopyReply, error) {
	return willCopyCall.Over(r, api.ContinuationsOf(w.Service).Carrier(ctx, w.Call, w.Region, to))
}

// Members lists the locations of the region. A dropped one has none.
func (w WillCopies) Members() ([]string, error) {
	info, err := w.Service.Scopes.Find(w.Call, w.Region)
	if err != nil && api.AsError(err).Code == api.RegionNotFound {
		return nil, nil
	}
	return info.Locations, err
}

// Store stores a copy, unless its subject is erased, and returns the member that has it. If the will is due, that member has this
// location's earlier messages.
func (w WillCopies) Store(ctx context.Context, key string, m *WillMessage, due bool) (member string, _ error) {
	reply, err := w.send(ctx, locationroute.Destination{Publishes: due}, willCopyRequest{Key: key, Store: m})
	return reply.Member, err
}

// Load reads a copy at a member, or at any if member is empty. It returns nil if there is none.
func (w WillCopies) Load(ctx context.Context, member, key string) (*WillMessage, error) {
	members, err := w.Members()
	for _, name := range members {
		if member != "" && name != member {
			continue
		}
		reply, failure := w.send(ctx, locationroute.Destination{Location: name}, willCopyRequest{Key: key, Load: true})
		if reply.Message != nil {
			return reply.Message, nil
		}
		err = cmp.Or(err, failure)
	}
	return nil, err
}

// Publish publishes a message at a member, unless that no longer has the copy.
func (w WillCopies) Publish(ctx context.Context, member, key string, m *WillMessage) error {
	_, err := w.send(ctx, locationroute.Destination{Location: member, Publishes: true}, willCopyRequest{Key: key, Publish: m})
	return err
}

// HasEndedCopies reports whether DeleteEndedCopies has work.
func (s *Store) HasEndedCopies() (found bool) {
	v := s.fabric.View()
	defer closeView(v)
	err := s.fabric.Streams().EachRecordKey(v, endedWillPrefix, endedWillPrefix+"\xff", func(string) bool { found = true; return false })
	return found || err != nil
}

// DeleteEndedCopies deletes the copies of the wills that were removed from this store. It reports whether all members have answered.
func (s *Store) DeleteEndedCopies(ctx context.Context, c *api.Call) (complete bool) {
	ended, err := s.keysWith(endedWillPrefix)
	byRegion := map[string][]string{}
	for _, record := range ended {
		name, key, _ := strings.Cut(record[len(endedWillPrefix):], "/")
		byRegion[name] = append(byRegion[name], key)
	}
	for name, keys := range byRegion {
		err = cmp.Or(err, s.deleteCopies(ctx, WillCopies{s.service, c, name}, keys))
	}
	return err == nil
}

func (s *Store) deleteCopies(ctx context.Context, copies WillCopies, keys []string) error {
	const keysPerCall = 1000
	members, failure := copies.Members()
	members = slices.Clone(members)
	for page := range slices.Chunk(keys, keysPerCall) {
		members = slices.DeleteFunc(members, func(name string) bool { // a member that fails is not asked again in this round
			ctx, cancel := context.WithTimeout(ctx, s.service.Limits().Deadline)
			defer cancel()
			_, err := copies.send(ctx, locationroute.Destination{Location: name}, willCopyRequest{Delete: page})
			failure = cmp.Or(failure, err)
			return err != nil
		})
		if failure == nil {
			var batch writeBatch
			for _, key := range page {
				batch.remove(endedWillKey(copies.Region, key))
			}
			failure = s.commit(&batch)
		}
	}
	return failure
}

func endedWillKey(regionName, key string) string { return endedWillPrefix + regionName + "/" + key }

// ServeWillCopies answers the calls of WillCopies.
func ServeWillCopies(cfg *Config) {
	if cfg.Service.Regions == nil {
		return
	}
	const stripes = 256
	locks := make([]chan struct{}, stripes) // a repeated call must wait for the commit of the first
	for i := range locks {
		locks[i] = make(chan struct{}, 1)
	}
	willCopyCall.Handle(cfg.Service.Regions, func(ctx context.Context, in call.Inbound, r willCopyRequest) (willCopyReply, error) {
		lock := locks[crc32.ChecksumIEEE([]byte(r.Key))%stripes]
		select {
		case lock <- struct{}{}:
			defer func() { <-lock }()
		case <-ctx.Done():
			return willCopyReply{}, api.AsError(ctx.Err())
		}
		c := &api.Call{Tenant: in.Tenant, FabricName: in.FabricName(), Fabric: in.Fabric}
		message, err := ForWills(cfg, c).serveCopy(ctx, c, &in, &r)
		return willCopyReply{cfg.Service.Scopes.Location(), message}, err
	})
}

func (s *Store) serveCopy(ctx context.Context, c *api.Call, in *call.Inbound, r *willCopyRequest) (*WillMessage, error) {
	prefix := willCopyPrefix + in.From + "/"
	var batch writeBatch
	if r.Key == "" {
		for _, key := range r.Delete {
			if s.mayHave(prefix + key) {
				batch.remove(prefix + key)
			}
		}
		return nil, s.commit(&batch)
	}
	key := prefix + r.Key
	stored, err := s.Will(key)
	switch {
	case err != nil:
		return nil, err
	case r.Store != nil && stored == nil && !erasedIn(in.Fabric)(r.Store.Key):
		data, _ := json.Marshal(r.Store) // it was just decoded
		batch.put(key, data)
	case r.Load && stored != nil:
		return &stored.WillMessage, nil
	case r.Publish != nil && stored != nil: // the lock must outlast the commit, whatever the caller's deadline
		return nil, api.StreamsOf(s.service).PublishAll(context.WithoutCancel(ctx), c, []api.Publication{r.Publish.Publication()}, Record{Key: key})
	}
	return nil, s.commit(&batch)
}
