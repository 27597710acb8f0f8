package regionschema

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
)

// A unique key that spans shards or regions can hold in each of them and still be broken. This file checks and reports the rest.

// spanningTimeout is how long a declaration waits for the registrars of its keys.
const spanningTimeout = 5 * time.Second

// sampleRequest asks a region for keyed hashes of its values. The secret serves one check, and is not stored.
type sampleRequest struct {
	Keys   [][]string
	Secret string
	Scopes int
}

func (d *Definitions) newSampleRequest(f *fabric.Fabric, parent Parent, coll *fabric.Collection, declaration *fabric.Declaration) (s sampleRequest) {
	if declaration == nil || d.directory == nil {
		return s
	}
	next, added := coll.Promises.WithDeclaration(*declaration), addedConstraints(coll, declaration)
	s.Keys = slices.DeleteFunc(next.Spanning(coll.Placement), func(fields []string) bool { return !slices.Contains(added, schema.NameOf(schema.Unique, fields...)) })
	regions, _ := d.directory.List(parent.Tenant, parent.Fabric) // callRegions reports the error
	s.Secret, s.Scopes = f.Promises().NewSecret(), len(regions)*len(s.Keys)
	return s
}

func (s *sampleRequest) answer(ctx context.Context, in regional.Inbound, collection string) (samples [][]byte, err error) {
	if _, ok := in.Fabric.Collection(collection); !ok {
		return nil, nil
	}
	for _, fields := range s.Keys {
		tokens, err := in.Fabric.Promises().SampleTokens(ctx, collection, fields, s.Secret+schema.UniqueName(fields), max(1, s.Scopes))
		if err != nil {
			return nil, err
		}
		samples = append(samples, tokens)
	}
	return samples, nil
}

// compare adds the samples of a region to seen, and refuses a value that is there already.
func (s *sampleRequest) compare(seen map[string]string, region string, samples [][]byte) refusal {
	for i, tokens := range samples[:min(len(samples), len(s.Keys))] {
		for token := range slices.Chunk(tokens, schema.TokenBytes) {
			if other, ok := seen[string(token)]; ok {
				return refusal{Code: fabric.InvariantBroken, Message: fmt.Sprintf("%s is broken by documents in %s and %s with the same value, and nothing was declared: correct or remove them first",
					schema.NameOf(schema.Unique, s.Keys[i]...), other, region)}
			}
			seen[string(token)] = region
		}
	}
	return refusal{}
}

// DescribeSpanning returns a report for each spanning key of the collections, by the names of both. f is any scope of their fabric.
func DescribeSpanning(ctx context.Context, f *fabric.Fabric, collections []*fabric.Collection) map[[2]string]spanning.Report {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	reports := map[[2]string]spanning.Report{}
	for _, coll := range collections {
		for _, fields := range coll.Promises.Spanning(coll.Placement) {
			// After an error the key counts as pending.
			reports[[2]string{coll.Name, schema.NameOf(schema.Unique, fields...)}], _ = fabric.Reservations{Fabric: f}.Report(ctx, coll, fields)
		}
	}
	return reports
}

// AwaitSpanning waits a few seconds until each spanning key of a collection is active or known to be broken.
func (d *Definitions) AwaitSpanning(ctx context.Context, f *fabric.Fabric, coll *fabric.Collection) {
	defer deadline.Suspend(ctx)()
	limited, cancel := context.WithTimeout(ctx, spanningTimeout)
	defer cancel()
	for _, k := range coll.Spanning {
		for pause := 2 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
			report, err := fabric.Reservations{Fabric: f}.Report(limited, coll, k.Fields)
			if report.Active || report.Duplicates > 0 || err != nil && !spanning.IsBusy(err) || env.Sleep(limited, d.clock, pause) != nil {
				break
			}
		}
	}
}
