package api

import (
	"context"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/ratelimit"
)

// Job is a request that runs in the background, in the form that its gateway gives it.
type Job struct {
	what   any
	cancel func()
	tenant string
	permit ratelimit.Permit
	bytes  int64 // of the request, then of its answer
}

// Owner is whom a job belongs to: a user, whatever the fabric and the rights in it.
func (c *Call) Owner() lease.Owner {
	o := c.owner()
	o.Fabric, o.Rights, o.Memberships = "", "", ""
	return o
}

// KeepJob keeps a job that begins, whose request has so many bytes, and gives its number. With done, which tells how
// many bytes the answer has, its time to live begins; before it is done it does not expire. When it is forgotten it is
// cancelled, and what is closed if it has a method Close.
func (s *Service) KeepJob(ctx context.Context, c *Call, what any, bytes int64, cancel func()) (id string, done func(answer int64), err error) {
	j := &Job{what: what, cancel: cancel, tenant: c.Tenant, bytes: bytes}
	if j.permit, err = s.SubjectLimits.admit(ctx, c, ratelimit.Stream); err != nil {
		return "", nil, err
	}
	if !s.jobMemory.Take(j.tenant, bytes, false) {
		j.permit.Release()
		return "", nil, Fail(TooManyOpen, "the requests of tenant %s in the background, and their answers, hold %d bytes at most", quote(j.tenant), s.limits.Jobs.Memory).
			WithHelp("Fetch or delete the results of finished jobs, or raise `limits.job.memory`.")
	}
	h, err := s.jobs.Hold(c.Owner(), j, s.limits.Jobs.TTL)
	if err != nil {
		s.jobMemory.Release(j.tenant, bytes)
		j.permit.Release()
		return "", nil, leaseError(err, JobNotFound, JobNotFound, "jobs", s.limits.Jobs.Kept)
	}
	return h.ID, func(answer int64) {
		s.jobMemory.Release(j.tenant, j.bytes)
		j.bytes = answer
		s.jobMemory.Take(j.tenant, j.bytes, true)
		h.Return()
	}, nil
}

func (s *Service) endJob(j *Job) {
	if held, ok := j.what.(interface{ Close() }); ok {
		held.Close()
	}
	j.permit.Release()
	s.jobMemory.Release(j.tenant, j.bytes)
}

// Entitled names what the caller may do in a fabric: equal names are equal rights.
func (s *Service) Entitled(c *Call, fabric string) (string, error) {
	if fabric == "" {
		fabric = SystemFabric
	}
	rights, err := s.access.Rights(c.Identity, fabric)
	if rights.Memberships() != nil {
		request := setRequest{Method: methodFingerprint, Tenant: c.Tenant, Fabric: fabric, Identity: c.Identity}
		if s.Sets.mayAsk(request) {
			reply, err := s.Sets.askServing(context.Background(), request)
			return reply.Fingerprint, err
		}
		in := Call{Rights: rights, Tenant: c.Tenant, FabricName: fabric}
		if in.Fabric, err = s.planet.Fabric(c.Tenant, fabric); err == nil {
			err = s.states.bindMemberships(&in)
		}
		rights = in.Rights
	}
	return rights.Fingerprint(), orNil(err)
}

// Jobs lists the numbers of the caller's jobs.
func (s *Service) Jobs(c *Call) []string { return s.jobs.List(c.Owner()) }

// Job gives one of the caller's jobs.
func (s *Service) Job(c *Call, id string) (any, bool) {
	j, ok := s.jobs.Peek(c.Owner(), id)
	if !ok {
		return nil, false
	}
	return j.what, true
}

// ForgetJob ends a job, and cancels it if it runs.
func (s *Service) ForgetJob(owner lease.Owner, id string) bool {
	j, ok := s.jobs.Peek(owner, id)
	if ok {
		j.cancel()
		ok = s.jobs.Drop(owner, id) == nil
	}
	return ok
}
