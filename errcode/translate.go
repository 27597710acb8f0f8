package errcode

import (
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// From returns the Error within err, which is the form that clients see. Errors of the storage, access and query packages are
// translated to a Code from the catalogue of public error codes; an unknown error becomes Internal.
func From(err error) *Error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	return translate(err)
}

// OrNil is like From, but returns a nil error if err is nil.
func OrNil(err error) error {
	if err == nil {
		return nil
	}
	return From(err)
}

// Ignore returns nil if err has the given code, and otherwise err.
func Ignore(err error, code Code) error {
	if err == nil || From(err).Code == code {
		return nil
	}
	return err
}

// fromFabric maps an error code of package fabric to the catalogue.
func fromFabric(c fabric.Code) Code {
	switch c {
	case fabric.NotFound:
		return DocumentNotFound
	case fabric.CollectionNotFound:
		return CollectionNotFound
	case fabric.CollectionExists:
		return CollectionExists
	case fabric.IndexNotFound:
		return IndexNotFound
	case fabric.KeyExists:
		return DuplicateKey
	case fabric.UniqueViolated:
		return UniqueViolated
	case fabric.RevConflict:
		return RevisionConflict
	case fabric.BadKey:
		return BadKey
	case fabric.BadDocument:
		return BadDocument
	case fabric.BadEdge:
		return BadEdge
	case fabric.BadArgument:
		return BadParameter
	case fabric.TooLarge:
		return DocumentTooLarge
	case fabric.NotExpressible:
		return NotExpressible
	case fabric.Conflict:
		return WriteConflict
	case fabric.Overloaded:
		return Overloaded
	case fabric.ReadOnly, fabric.Failed:
		return ReadOnly
	case fabric.Closed:
		return ShuttingDown
	case fabric.HistoryGone:
		return HistoryGone
	case fabric.Timeout:
		return DeadlineExceeded
	case fabric.IdempotencyReused:
		return IdempotencyReused
	case fabric.HomeUnreachable:
		return HomeUnreachable
	case fabric.OutOfBounds:
		return OutOfBounds
	case fabric.RightsUnreachable:
		return RightsUnreachable
	case fabric.SchemaViolated:
		return SchemaViolated
	case fabric.SchemaInvalid:
		return SchemaInvalid
	case fabric.ReferenceMissing:
		return ReferenceMissing
	case fabric.StillReferenced:
		return StillReferenced
	case fabric.InvariantBroken:
		return InvariantBroken
	case fabric.UpgradeNeeded:
		return UpgradeNeeded
	case fabric.NotRaised:
		return NotRaised
	case fabric.Sealed:
		return Sealed
	case fabric.PromisePending, fabric.DerivedRows, fabric.CollectionReadOnly, fabric.WrongScope, fabric.SubjectMoving, fabric.SubjectMoved, fabric.SubjectErased:
		return Code(c) // both packages spell these codes alike
	}
	return Internal
}

// fromAccess maps an error of package access to the catalogue.
func fromAccess(err error) Code {
	for _, p := range []struct {
		err  error
		code Code
	}{
		{access.ErrUnauthorized, Unauthorized}, {access.ErrBusy, Overloaded}, {access.ErrUserNotFound, UserNotFound},
		{access.ErrUserExists, UserExists}, {access.ErrEmailExists, EmailExists}, {access.ErrBadKeyID, BadKeyID}, {access.ErrKeyNotFound, APIKeyNotFound}, {access.ErrKeyExists, APIKeyExists},
		{access.ErrPlanNotFound, PlanNotFound}, {access.ErrPlanInUse, PlanInUse},
		{access.ErrRoleNotFound, RoleNotFound}, {access.ErrRoleInUse, RoleInUse}, {access.ErrForbidden, Forbidden},
		{access.ErrTenantNotFound, TenantNotFound}, {access.ErrTenantExists, TenantExists},
		{access.ErrBadArgument, BadParameter},
	} {
		if errors.Is(err, p.err) {
			return p.code
		}
	}
	return ""
}

// translate converts an error of a lower package.
func translate(err error) *Error {
	var fe *fabric.Error
	if errors.As(err, &fe) {
		code := fromFabric(fe.Code)
		if errors.Is(fe, fabric.ErrNoDeputy) {
			code = DeputyUnreachable
		}
		e := Wrap(code, fe)
		e.Index, e.InDoubt, e.Present = fe.Index, fe.Code == fabric.Failed || errors.Is(fe, fabric.ErrUnconfirmed), fe.Present
		e.Region, e.MovedTo = fe.Region, fe.MovedTo
		if fe.Code == fabric.RevConflict {
			e.ID, e.Key, e.Rev = fe.Collection+"/"+fe.Key, fe.Key, fe.Rev
		}
		switch {
		case errors.Is(fe, feature.ErrUnknown):
			e.Reason = ReasonVersionUnknown
		case errors.Is(fe, fabric.ErrFileGone):
			e.Reason = ReasonFileGone
		}
		return explainLimit(e, fe.Limit)
	}
	if e, ok := fromPolicy(err); ok { // before fromQuery, because a query error may wrap a denial
		return e
	}
	if e, ok := fromQuery(err); ok {
		return e
	}
	if c := fromAccess(err); c != "" {
		return Wrap(c, err)
	}
	var pe *value.ParseError
	switch {
	case errors.As(err, &pe):
		return Wrap(BadJSON, pe)
	case errors.Is(err, context.DeadlineExceeded):
		return Wrap(DeadlineExceeded, err)
	case errors.Is(err, context.Canceled):
		return Fail(DeadlineExceeded, "the caller went away")
	}
	e := Fail(Internal, "")
	e.cause = err
	return e
}

// explainLimit gives e the title and help of the exceeded limit. All limits share DocumentTooLarge, which released clients test for.
func explainLimit(e *Error, limit fabric.SizeLimit) *Error {
	switch limit {
	case fabric.TransactionLimit:
		return e.WithTitle("transaction too large").
			WithHelp("Write in several smaller transactions. A query over a collection commits in batches with POST /query/batched (`selvedge query --batched ID`). " +
				"Divide any other query with FILTER and LIMIT.")
	case fabric.MessageLimit:
		return e.WithTitle("message too large").WithHelp("Publish a smaller message, or store the data as documents and publish their keys.")
	case fabric.IndexLimit:
		return e.WithTitle("too many index entries").WithHelp("Shorten the indexed arrays or text, or spread them over several documents.")
	case fabric.PositionLimit:
		return e.WithTitle("subscription state too large").WithHelp("Acknowledge outstanding messages, and remove unused subscriptions.")
	case fabric.TruncateLimit:
		return e.WithTitle("collection too large to truncate").WithHelp("Remove the documents in parts, or drop the collection and create it again.")
	}
	return e
}

// fromQuery translates an error of the query engine by its number.
func fromQuery(err error) (*Error, bool) {
	var qe *query.Error
	if !errors.As(err, &qe) {
		return nil, false
	}
	text := qe.Error()
	if qe.Excerpt != "" {
		text += "\n" + qe.Excerpt
	}
	for _, r := range append(queryRows(), Catalogue()...) { // query errors take precedence, because numbers are shared
		if r.Num == qe.Number {
			e := Fail(r.Code, "%s", strings.TrimPrefix(text, r.Text+": ")).WithCause(qe)
			e.RetryAfter = r.Retry
			if qe.Code == query.CodeNoSearchIndex { // SEARCH shares the number of FULLTEXT()
				e = e.WithTitle("no search index")
			}
			return e, true
		}
	}
	e := Fail(QueryFailed, "%s", text).WithCause(qe)
	e.Num = qe.Number
	return e, true
}

// fromPolicy translates a permission denial.
func fromPolicy(err error) (*Error, bool) {
	var denied *policy.DeniedError
	if !errors.As(err, &denied) {
		return nil, false
	}
	return Fail(Forbidden, "%s", denied.Text), true
}
