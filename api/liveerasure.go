package api

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// The circuit of a live query stores rows of shards in the parent, also at their outsiders. So a location registers in each shard
// before it runs one, and the purge of an erased subject reaches exactly those locations.

// StopCircuitsMethod is the call that drops the state of live queries that a purge must remove from a parent or a region.
const StopCircuitsMethod = "stop-circuits.1"

// StopCircuitsCall is the call of StopCircuitsMethod.
var StopCircuitsCall = call.Call[call.None, call.None]{Method: StopCircuitsMethod, From: call.ThisLocation, To: call.Region | call.Parent,
	Shows: region.NoData, Request: call.Empty(), Reply: call.Empty()}

// liveReaderPrefix and a location make a key in reserved.Confirmations. It stays, because the freed space can hold old state.
const liveReaderPrefix = "l:"

const liveReaderCall RegionCall[string, bool] = "live-reader/1"

func handleLiveErasure(s *Service) {
	liveReaderCall.Handle(s, registerLiveReader)
	StopCircuitsCall.Handle(s.Regions, func(ctx context.Context, in call.Inbound, none call.None) (call.None, error) {
		return none, orNil(s.live.StopCircuits(ctx, in.Fabric))
	})
}

func registerLiveReader(ctx context.Context, c *Call, location string) (bool, error) {
	err := registerForPurges(ctx, c.Fabric, liveReaderPrefix+location)
	return err == nil, err
}

func registerForPurges(ctx context.Context, f *fabric.Fabric, key string) error {
	if err := reserved.Ensure(ctx, f, reserved.Confirmations); err != nil {
		return orNil(err)
	}
	_, found, err := f.Get(ctx, reserved.Confirmations, key)
	if err == nil && !found {
		w := fabric.NewWrite(fabric.Upsert, reserved.Confirmations, key, value.Object())
		_, err = f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	}
	return orNil(err)
}

// registerIn reports whether some shards know that this location stores their rows.
func (l *liveCaller) registerIn(shards []regional.Info) bool {
	var names []string
	for _, info := range shards {
		if !l.regions.registered[info.Name] {
			names = append(names, info.Name)
		}
	}
	if len(names) == 0 {
		return true
	}
	if l.regions.registered == nil {
		l.regions.registered = map[string]bool{}
	}
	ctx, cancel := context.WithTimeout(l.callerCtx, surveyTimeout)
	defer cancel()
	scopes, all := &l.service.Scopes, true
	done, _ := liveReaderCall.Each(ctx, scopes.Caller(l.call), names, func(string) string { return scopes.location }) // the query runs again instead
	for i, name := range names {
		l.regions.registered[name], all = done[i], all && done[i]
	}
	return all
}

// LiveReaders lists the locations that have stored rows of a shard for live queries.
func LiveReaders(v *fabric.View) ([]string, error) { return registeredForPurges(v, liveReaderPrefix) }

func registeredForPurges(v *fabric.View, prefix string) (locations []string, _ error) {
	if _, exists := v.Collection(reserved.Confirmations); !exists {
		return nil, nil
	}
	err := v.Each(reserved.Confirmations, prefix, false, func(d fabric.Document) bool {
		name, found := strings.CutPrefix(d.Key, prefix)
		if found {
			locations = append(locations, strings.Clone(name))
		}
		return found
	})
	return locations, err
}
