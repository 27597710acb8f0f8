package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/regional"
)

// Programs that were written for 0.4.0 may use these, although the server has little or no use for them.
var (
	_ func(Continuations, context.Context, regional.Inbound, *Continuation) (*Call, error) = Continuations.Resume
	_ func(*Scopes, context.Context, regional.Inbound, []byte) (*Call, error)              = (*Scopes).Resume
	_ func(*QueryRequest, string, []string)                                                = (*QueryRequest).ScanOnly
	_ func(*Call, int64) error                                                             = CheckRoom
	_ func(context.Context, *Request, string) *access.Identity                             = IdentifyVisitor
)
