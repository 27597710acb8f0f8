package forwarding

import (
	"context"
	"testing"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
)

// oneMemberUp is a stub directory in which only one location of a region is reachable.
type oneMemberUp struct {
	regional.Directory
	up      string
	inDoubt bool // calls to the others may have run
}

func (d *oneMemberUp) Call(context.Context, regional.Ref, string, []byte) ([]byte, error) {
	return []byte(d.up), nil
}

func (d *oneMemberUp) CallAt(_ context.Context, location string, _ regional.Ref, _ string, _ []byte) ([]byte, error) {
	if location != d.up {
		e := errcode.Fail(errcode.RegionUnreachable, "")
		e.InDoubt = d.inDoubt
		return nil, e
	}
	return encode(&Reply{})
}

func TestIdempotencyKeyStaysWithItsMember(t *testing.T) {
	t.Parallel()
	d := new(oneMemberUp)
	sender := NewRegions(d, "nyc", env.RealClock())
	for _, step := range []struct {
		name, up, key     string
		inDoubt, answered bool
	}{
		{"a first request", "fra", "a", false, true},
		{"a new key fails over", "lon", "b", false, true},
		{"a repeat does not", "lon", "a", false, false},
		{"its member returns", "fra", "a", false, true},
		{"a request in doubt", "lon", "c", true, false},
		{"its repeat", "lon", "c", false, false},
	} {
		d.up, d.inDoubt = step.up, step.inDoubt
		if _, err := sender.Send(t.Context(), Destination{Key: step.key}, &Request{}); (err == nil) != step.answered {
			t.Errorf("%s: %v", step.name, err)
		}
	}
}
