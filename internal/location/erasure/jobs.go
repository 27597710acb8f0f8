package erasure

import (
	"cmp"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/batched"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
)

// busyJob implements subject.Member.BusyJob. The request for a move has checked the same, but a job may have begun since.
func busyJob(parent *fabric.Fabric) (reason string, err error) {
	if self, _ := parent.Membership(); self == 0 {
		return "", errcode.Fail(errcode.RegionUnreachable, "the fabric is being copied to this location")
	}
	err = cmp.Or(applylock.RefuseMoves(parent), batched.RefuseMoves(parent))
	if err != nil && errcode.From(err).Code == errcode.ApplicationLocked {
		return "a migration or a batched query has not finished in all regions", nil
	}
	return "", err
}
