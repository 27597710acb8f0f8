package api

import "github.com/selvedge-db/selvedge/errcode"

// The catalogue of errors is in package errcode. Verbs and gateways use it through these aliases.
type (
	Code  = errcode.Code
	Error = errcode.Error
)

// The codes of the catalogue.
const (
	BadParameter              = errcode.BadParameter
	BadJSON                   = errcode.BadJSON
	BadDocument               = errcode.BadDocument
	BadKey                    = errcode.BadKey
	BadEdge                   = errcode.BadEdge
	BadName                   = errcode.BadName
	BadBatch                  = errcode.BadBatch
	Unauthorized              = errcode.Unauthorized
	PasswordLimit             = errcode.PasswordLimit
	Forbidden                 = errcode.Forbidden
	OnlyInSystem              = errcode.OnlyInSystem
	RouteNotFound             = errcode.RouteNotFound
	MethodNotAllowed          = errcode.MethodNotAllowed
	FabricNotFound            = errcode.FabricNotFound
	FabricExists              = errcode.FabricExists
	CollectionNotFound        = errcode.CollectionNotFound
	CollectionExists          = errcode.CollectionExists
	CollectionType            = errcode.CollectionType
	DocumentNotFound          = errcode.DocumentNotFound
	KeyNotFound               = errcode.KeyNotFound
	DuplicateKey              = errcode.DuplicateKey
	UniqueViolated            = errcode.UniqueViolated
	RevisionConflict          = errcode.RevisionConflict
	WriteConflict             = errcode.WriteConflict
	IndexNotFound             = errcode.IndexNotFound
	IndexBuilding             = errcode.IndexBuilding
	UniqueNeedsLocal          = errcode.UniqueNeedsLocal
	NotExpressible            = errcode.NotExpressible
	CRDTUnchangeable          = errcode.CRDTUnchangeable
	RenameRefused             = errcode.RenameRefused
	DocumentTooLarge          = errcode.DocumentTooLarge
	BadFile                   = errcode.BadFile
	BodyTooLarge              = errcode.BodyTooLarge
	HistoryGone               = errcode.HistoryGone
	DeadlineExceeded          = errcode.DeadlineExceeded
	Overloaded                = errcode.Overloaded
	ReadOnly                  = errcode.ReadOnly
	ShuttingDown              = errcode.ShuttingDown
	Misdirected               = errcode.Misdirected
	DevOnly                   = errcode.DevOnly
	NotAvailable              = errcode.NotAvailable
	UserNotFound              = errcode.UserNotFound
	UserExists                = errcode.UserExists
	EmailExists               = errcode.EmailExists
	APIKeyNotFound            = errcode.APIKeyNotFound
	APIKeyExists              = errcode.APIKeyExists
	BadKeyID                  = errcode.BadKeyID
	RoleNotFound              = errcode.RoleNotFound
	RoleInUse                 = errcode.RoleInUse
	TenantNotFound            = errcode.TenantNotFound
	TenantExists              = errcode.TenantExists
	LocationNotFound          = errcode.LocationNotFound
	Refused                   = errcode.Refused
	IdempotencyReused         = errcode.IdempotencyReused
	SchemaViolated            = errcode.SchemaViolated
	SchemaInvalid             = errcode.SchemaInvalid
	ReferenceMissing          = errcode.ReferenceMissing
	StillReferenced           = errcode.StillReferenced
	InvariantBroken           = errcode.InvariantBroken
	UpgradeNeeded             = errcode.UpgradeNeeded
	RegionNotFound            = errcode.RegionNotFound
	RegionExists              = errcode.RegionExists
	WrongScope                = errcode.WrongScope
	OutsideRegion             = errcode.OutsideRegion
	RegionUnreachable         = errcode.RegionUnreachable
	SubjectMoving             = errcode.SubjectMoving
	SubjectMoved              = errcode.SubjectMoved
	SubjectErased             = errcode.SubjectErased
	HomeUnreachable           = errcode.HomeUnreachable
	OutOfBounds               = errcode.OutOfBounds
	DeputyUnreachable         = errcode.DeputyUnreachable
	RightsUnreachable         = errcode.RightsUnreachable
	TenantLimit               = errcode.TenantLimit
	CallerLimit               = errcode.CallerLimit
	PlanNotFound              = errcode.PlanNotFound
	PlanInUse                 = errcode.PlanInUse
	Internal                  = errcode.Internal
	ProviderUnreachable       = errcode.ProviderUnreachable
	QueryFailed               = errcode.QueryFailed
	QueryKilled               = errcode.QueryKilled
	QueryParse                = errcode.QueryParse
	QueryEmpty                = errcode.QueryEmpty
	QueryNumber               = errcode.QueryNumber
	QueryGeo                  = errcode.QueryGeo
	QueryVariable             = errcode.QueryVariable
	QueryRedeclared           = errcode.QueryRedeclared
	QueryUnknownVariable      = errcode.QueryUnknownVariable
	QueryTooManyParts         = errcode.QueryTooManyParts
	QueryNesting              = errcode.QueryNesting
	QueryUnknownFunction      = errcode.QueryUnknownFunction
	QueryArgumentNumber       = errcode.QueryArgumentNumber
	QueryArgumentType         = errcode.QueryArgumentType
	QueryRegex                = errcode.QueryRegex
	QueryBindInvalid          = errcode.QueryBindInvalid
	QueryBindMissing          = errcode.QueryBindMissing
	QueryBindUndeclared       = errcode.QueryBindUndeclared
	QueryBindType             = errcode.QueryBindType
	QueryArithmetic           = errcode.QueryArithmetic
	QueryDivision             = errcode.QueryDivision
	QueryArrayExpected        = errcode.QueryArrayExpected
	QueryCollectionUsed       = errcode.QueryCollectionUsed
	QueryFulltextMissing      = errcode.QueryFulltextMissing
	QueryGeoMissing           = errcode.QueryGeoMissing
	QueryDate                 = errcode.QueryDate
	QueryAggregate            = errcode.QueryAggregate
	QueryNotConstant          = errcode.QueryNotConstant
	QueryAccessAfterWrite     = errcode.QueryAccessAfterWrite
	QueryForcedIndex          = errcode.QueryForcedIndex
	QueryNotFound             = errcode.QueryNotFound
	QueryAssertion            = errcode.QueryAssertion
	ResourceLimit             = errcode.ResourceLimit
	QueueFull                 = errcode.QueueFull
	CursorNotFound            = errcode.CursorNotFound
	CursorBusy                = errcode.CursorBusy
	TooManyOpen               = errcode.TooManyOpen
	QueryWorkerNotFound       = errcode.QueryWorkerNotFound
	QueryWorkerExists         = errcode.QueryWorkerExists
	TransactionCollection     = errcode.TransactionCollection
	TransactionOperation      = errcode.TransactionOperation
	TransactionAborted        = errcode.TransactionAborted
	TransactionNotFound       = errcode.TransactionNotFound
	TransactionBusy           = errcode.TransactionBusy
	TransactionTooLarge       = errcode.TransactionTooLarge
	JobNotFound               = errcode.JobNotFound
	NotRaised                 = errcode.NotRaised
	Sealed                    = errcode.Sealed
	PromisePending            = errcode.PromisePending
	DerivedRows               = errcode.DerivedRows
	PipelineNotFound          = errcode.PipelineNotFound
	PipelineInvalid           = errcode.PipelineInvalid
	PipelineRestarts          = errcode.PipelineRestarts
	FunctionNotFound          = errcode.FunctionNotFound
	FunctionInvalid           = errcode.FunctionInvalid
	FunctionFailed            = errcode.FunctionFailed
	SecretNotFound            = errcode.SecretNotFound
	SubscriptionNotFound      = errcode.SubscriptionNotFound
	SubscriptionInUse         = errcode.SubscriptionInUse
	MessageNotHeld            = errcode.MessageNotHeld
	GraphEdge                 = errcode.GraphEdge
	GraphCollectionReused     = errcode.GraphCollectionReused
	GraphCollectionDiffers    = errcode.GraphCollectionDiffers
	GraphNameMissing          = errcode.GraphNameMissing
	GraphDefinition           = errcode.GraphDefinition
	GraphNotFound             = errcode.GraphNotFound
	GraphExists               = errcode.GraphExists
	GraphVertexCollection     = errcode.GraphVertexCollection
	GraphVertexType           = errcode.GraphVertexType
	GraphNotOrphan            = errcode.GraphNotOrphan
	GraphInDefinition         = errcode.GraphInDefinition
	GraphEdgeCollectionUnused = errcode.GraphEdgeCollectionUnused
	GraphOrphanReused         = errcode.GraphOrphanReused
	GraphOrphans              = errcode.GraphOrphans
	GraphEdgeType             = errcode.GraphEdgeType
	GraphVertexUnused         = errcode.GraphVertexUnused
)

// Fail makes an error of the catalogue; see errcode.Fail.
func Fail(c Code, format string, args ...any) *Error { return errcode.Fail(c, format, args...) }

// Wrap is Fail with a cause whose text is the detail.
func Wrap(c Code, cause error) *Error { return errcode.Wrap(c, cause) }

// AsError returns the error of the catalogue within err; see errcode.From.
func AsError(err error) *Error { return errcode.From(err) }

// AppendText appends a string of any bytes as JSON text.
func AppendText(dst []byte, s string) []byte { return errcode.AppendText(dst, s) }

func quote(text string) string { return errcode.Quote(text) }

func orNil(err error) error { return errcode.OrNil(err) }
