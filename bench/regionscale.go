package bench

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/node"
)

// This benchmark compares full with partial replication in a cluster of many locations. In a plain fabric, every location applies
// every write. A region is a partition of the fabric that only some locations store, so only those apply its writes. A "scope" is
// either kind of replication group.

// regionSize is the number of locations in each region.
const regionSize = 5

// regionScale writes at all locations: first to one fabric, then to regions of neighbours by longitude.
func regionScale(ctx context.Context, r *regionRun) error {
	if r.Locations%regionSize != 0 || r.Writers < r.Locations {
		return fmt.Errorf("want a multiple of %d locations, and at least as many writers", regionSize)
	}
	var everywhere []replica
	for _, s := range r.services {
		everywhere = append(everywhere, replica{s, api.SystemFabric, "", benchDocuments})
	}
	if err := r.writeToScopes(ctx, "fabric", [][]replica{everywhere}); err != nil {
		return err
	}
	var regions []client.Region
	var scopes [][]replica
	sorted := slices.SortedFunc(slices.Values(r.nodes), func(a, b *node.Node) int { return cmp.Compare(a.Local().Longitude, b.Local().Longitude) })
	for nodes := range slices.Chunk(sorted, regionSize) {
		spec := client.Region{Name: fmt.Sprint("r", len(regions))}
		for _, n := range nodes {
			spec.Locations = append(spec.Locations, n.Local().Name)
		}
		regions, scopes = append(regions, spec), append(scopes, r.members(spec))
	}
	began, cpuBefore := time.Now(), cpu()
	if _, err := r.createRegions(ctx, regions...); err != nil {
		return err
	}
	r.result.set("regions_ready_seconds", time.Since(began).Seconds())
	r.result.set("regions_ready_cpu_seconds", cpu()-cpuBefore)
	fmt.Fprintf(os.Stderr, "%d regions are ready after %v\n", len(regions), time.Since(began).Round(time.Second))
	if err := r.writeToScopes(ctx, "regions", scopes); err != nil {
		return err
	}
	_, peak, err := memory(os.Getpid())
	r.result.set("peak_mib", peak)
	return err
}

// replicatedScope counts the writes that all replicas of a fabric or region have applied.
type replicatedScope struct {
	replicas []replica
	fabrics  []*fabric.Fabric
	written  atomic.Int64
}

// write inserts at one replica, and waits until all replicas have applied that replica's log up to its current end.
func (s *replicatedScope) write(ctx context.Context, member int, i int64) error {
	if err := s.replicas[member].insert(ctx, i); err != nil {
		return err
	}
	progress := s.fabrics[member].Progress()
	logEnd := clock.VectorOf(clock.Row{Origin: progress.Self, Time: progress.OwnEnd}) // a version vector with only this replica
	for _, f := range s.fabrics {
		if err := f.Await(ctx, logEnd); err != nil {
			return err
		}
	}
	s.written.Add(1)
	return nil
}

// writeToScopes measures the idle cluster, and then writers that wait for all replicas. The time includes the last of those waits.
// Each element of replicas lists the replicas of one scope.
func (r *regionRun) writeToScopes(ctx context.Context, name string, replicas [][]replica) error {
	scopes := make([]replicatedScope, len(replicas))
	for i, list := range replicas {
		for _, p := range list {
			c, err := p.begin(ctx) // starts an API call, only to get at the replica's open fabric
			if err != nil {
				return err
			}
			scopes[i].replicas, scopes[i].fabrics = list, append(scopes[i].fabrics, c.Fabric)
		}
	}
	time.Sleep(r.Warmup)
	began, cpuBefore := time.Now(), cpu()
	time.Sleep(min(r.Duration, maxIdleMeasurement))
	r.result.set(name+"_idle_cores", (cpu()-cpuBefore)/time.Since(began).Seconds())

	return r.writeRound(ctx, name, scopes)
}

func (r *regionRun) writeRound(ctx context.Context, name string, scopes []replicatedScope) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var group sync.WaitGroup
	var writes atomic.Int64
	began, cpuBefore := time.Now(), cpu()
	for writer := range r.Writers {
		group.Go(func() {
			s := &scopes[writer%len(scopes)]
			for ctx.Err() == nil && time.Since(began) < r.Duration {
				if err := s.write(ctx, writer/len(scopes)%len(s.replicas), writes.Add(1)); err != nil {
					fail(err)
				}
			}
		})
	}
	group.Wait()
	r.result.set(name+"_per_second", float64(writes.Load())/time.Since(began).Seconds())
	r.result.set(name+"_cpu_ms_per_write", (cpu()-cpuBefore)*1000/float64(writes.Load()))
	r.result.set(name+"_writing_cores", (cpu()-cpuBefore)/time.Since(began).Seconds())
	fmt.Fprintf(os.Stderr, "%s: %d writes in %v\n", name, writes.Load(), time.Since(began).Round(time.Second))
	for i := range scopes {
		for _, p := range scopes[i].replicas {
			if err := p.checkCount(ctx, scopes[i].written.Load()); err != nil {
				fail(err)
			}
		}
	}
	return context.Cause(ctx)
}
