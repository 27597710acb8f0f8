package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// AuditEntry records one operation or refusal.
type AuditEntry = audit.Entry

// AuditCounters are the metrics of the audit log.
type AuditCounters = audit.Counters

// openAudit makes the audit log of the location.
func (s *Service) openAudit(cfg *Config) *audit.Log {
	return audit.New(audit.Config{Clock: s.clock, Location: cfg.Planet.Local().Name, Retention: s.limits.AuditAge, System: s.auditFabric,
		LocationMs: s.locationMs, Random: cfg.Env.Rand.Uint64,
		OnFailure: func(lost uint64, err error) {
			if cfg.Log != nil {
				cfg.Log.Error("the audit log is not complete: entries cannot be written, or were lost", "lost", lost, "error", err)
			}
		}})
}

// locationMs is this machine's wall clock, unless that is far from the owner's. The estimate of the owner's lags by the time of a reply.
func (s *Service) locationMs() int64 {
	own, owners := s.clock.WallMs(), s.tenants.Unix().Milliseconds()
	if max(own-owners, owners-own) > time.Second.Milliseconds() {
		return owners
	}
	return own
}

// auditFabric finds where a tenant's audit log goes: its _system fabric if this location stores that, else the operator's (access.Home).
func (s *Service) auditFabric(tenant string) (*fabric.Fabric, error) {
	if tenant != "" {
		if f, err := s.planet.Fabric(tenant, SystemFabric); err == nil && f.Here() {
			return f, nil
		}
	}
	return s.planet.Fabric(s.access.Home(), SystemFabric)
}

// audit writes the entry of a request that has ended, if it needs one. It does not wait for the disk.
func (r *Request) audit(err error) {
	if r.auditedErr != nil && errors.Is(err, r.auditedErr) {
		return // a nested operation has written the entry
	}
	status := r.statusOf(err)
	if r.unfinished { // the handler has panicked
		status = http.StatusInternalServerError
	} else if r.Codec != nil {
		status = r.Codec.Status()
	} else if err == nil && r.Call.refusal != nil {
		status = r.Call.refusal.Status
	}
	if r.isAudited(r.Operation, status) {
		r.service.audit.Record(r.describedEntry(status))
	}
}

// DeferAudit prepares the entry for Elsewhere.AuditFailure, because the request is reused before its outcome is known. Close calls it. A
// gateway that reads the body only afterwards calls it again, because the body may have the name of the entry.
func (r *Request) DeferAudit(to *Elsewhere) {
	if !to.IsLocation() || r.Operation.Audit != operation.AuditAlways {
		return
	}
	log, e := r.service.audit, r.describedEntry(0)
	to.audit = func(status int) {
		e.Status = status
		log.Record(e)
	}
}

func (r *Request) describedEntry(status int) AuditEntry {
	e := r.auditEntry(r.Operation, r.Resource, status)
	if r.Codec != nil {
		r.Codec.Describe(&e)
	} else if r.routed {
		e.Collection, _, _ = strings.Cut(e.Collection, "/") // a caller may send the id of a document in its place
		switch r.Operation.Scope {
		case operation.OfWorker:
			e.Collection, e.Name = "", r.Resource
		case operation.OfOwn:
			e.Name = r.Target.Lease
		}
	}
	return r.router().redact(e) // every location stores the log, so data under residency rules is removed
}

// AuditAs makes the audit log treat the call as failed with an error that its result contains. The error may be nil.
func (c *Call) AuditAs(refusal *Error) { c.refusal = refusal }

// AuditAs is Call.AuditAs for the call that was split.
func (p *PlacedRows) AuditAs(refusal *Error) { p.call.AuditAs(refusal) }

// statusOf returns the HTTP status that stands for an outcome in the audit log.
func (r *Request) statusOf(err error) int {
	if err == nil {
		return http.StatusOK
	}
	e := AsError(err)
	if r.NotFoundIsRefusal && (e.Code == FabricNotFound || e.Code == CollectionNotFound) {
		return http.StatusForbidden
	}
	return e.Status
}

func (r *Request) isAudited(op *operation.Spec, status int) bool {
	if r.tentative && status >= http.StatusBadRequest && status < http.StatusInternalServerError {
		return false // a batch was refused: its writes are retried, and audited, one by one
	}
	refused := status == http.StatusUnauthorized || status == http.StatusForbidden
	return op.Audit == operation.AuditAlways || refused && op.Audit == operation.AuditRefusals
}

func (r *Request) auditEntry(op *operation.Spec, collection string, status int) AuditEntry {
	e := AuditEntry{Operation: op.ID, Status: status, Fabric: r.Envelope.Fabric, Collection: collection, Address: r.Peer, Coalesce: op.Right == operation.Public}
	if e.Fabric == "" && op.Fabric {
		e.Fabric = SystemFabric
	}
	if id := &r.Call.Identity; id.User != "" {
		e.Tenant, e.User, e.Key, e.Ticket, e.Subject = id.Tenant, id.User, id.KeyID, id.Scope != "", id.Subject // Ticket: a short-lived token
		if id.User == access.EndUser {
			e.Subject = access.TicketPrefix + id.Name() // end users share one User, so Subject, otherwise a device, tells them apart
		}
	}
	if r.Call.Tenant != e.Tenant {
		e.Of = r.Call.Tenant // the caller acted on another tenant
	}
	return e
}

// AuditFigures returns the metrics of the audit log.
func (s *Service) AuditFigures() AuditCounters { return s.audit.Counters() }

// AuditQuery selects entries of the audit log. Since and Until are ISO 8601 times, Unix milliseconds, durations before now, or keys of
// entries. Until is exclusive.
type AuditQuery struct {
	Since, Until    string
	User, Operation string
	Limit           int
}

// AuditLog returns the newest entries that match, oldest first.
func (s *Service) AuditLog(ctx context.Context, c *Call, q AuditQuery) ([]value.Value, error) {
	if err := mayReadAudit(c); err != nil {
		return nil, err
	}
	query := audit.Query{User: q.User, Operation: q.Operation, Limit: min(q.Limit, s.limits.Page)}
	var err error
	if query.Since, err = audit.ParseBound("since", q.Since, s.Now()); err != nil {
		return nil, err
	}
	if query.Until, err = audit.ParseBound("until", q.Until, s.Now()); err != nil {
		return nil, err
	}
	if s.FlushFollowers != nil {
		c.work.Wait(ctx, s.FlushFollowers) // fetches the unreported entries of this location's other machines
	}
	flushCtx, cancel := context.WithTimeout(ctx, auditFlushTimeout)
	defer cancel()
	s.audit.Flush(flushCtx)
	v := c.Fabric.View()
	defer shut(v)
	out, err := audit.Read(v, query, ctx.Err)
	return out, orNil(err)
}

// auditFlushTimeout is how long a reader of the audit log waits for queued entries to be written.
const auditFlushTimeout = time.Second

// mayReadAudit refuses callers who may not read the audit log.
func mayReadAudit(c *Call) error {
	if err := inSystem(c); err != nil {
		return err
	}
	if c.Rights != nil && !c.Rights.Fabric().Has(policy.Admin) {
		return Fail(CollectionNotFound, "%s", quote(audit.Collection))
	}
	return nil
}
