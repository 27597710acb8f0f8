package http

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/env/spool"
)

// This file lets the tests of package http_test, which run on real locations, look into a gateway.

const (
	ChunkBytes             = chunk
	FormType               = formType
	Heartbeat              = heartbeat
	IdleTimeout            = idleTimeout
	LacksFilesWarning      = lacksFilesWarning
	LevelAccess            = levelAccess
	MaxBlobBytes           = maxBlobBytes
	MaxInMemoryUploadBytes = maxInMemoryUploadBytes
	MaxShortBodyBytes      = maxShortBodyBytes
	PieceBytes             = pieceBytes
	Redacted               = redacted
	SmallDecoderBytes      = smallDecoderBytes
	SniffBytes             = sniffBytes
	StallTimeout           = stallTimeout
)

var (
	QueryOptions      = queryOptions
	WithConnDeadlines = withConnDeadlines
)

func (s *Server) CachedSizes() int           { return s.sizes.Len() }
func (s *Server) Service() *api.Service      { return s.service }
func (s *Server) Backend() *dispatch.Backend { return s.backend }
func (s *Server) Port() *listen.Port         { return s.port }
func (s *Server) Spools() *spool.Folder      { return s.spools }
func (s *Server) LiveStreams() *atomic.Int64 { return &s.live }
func (s *Server) Complain(text string)       { s.http.ErrorLog.Print(text) }
func (s *Server) AwaitJobs()                 { s.jobs.Wait() }
func (s *Server) CutStreams()                { s.cut() }
func (s *Server) EndRequests()               { s.under.end() }
func (s *Server) DiscardPooledRequest()      { s.pool.Get() }

func (s *Server) AcquireDecoder(ctx context.Context, tenant string) error {
	return s.decoders.acquire(ctx, tenant)
}
func (s *Server) AcquireLargeDecoder(ctx context.Context) error { return s.decoders.acquireLarge(ctx) }
func (s *Server) ReleaseDecoder(tenant string, large bool)      { s.decoders.release(tenant, large) }

// ReplaceHandler lets an operation call handle until restore.
func (s *Server) ReplaceHandler(id string, handle func() error) (restore func()) {
	r := s.routes.byID[id]
	was := r.handle
	r.handle = func(*request) error { return handle() }
	return func() { r.handle = was }
}

// IsLocal reports whether a request counts as one of a program on this machine.
func (s *Server) IsLocal(hr *http.Request) bool {
	q := &request{server: s, hr: hr}
	q.fill()
	return q.envelope.Local
}

// FeedRequest is the request of an open feed.
type FeedRequest struct{ request }

func (s *Server) BeginFeed(ctx context.Context, e api.Envelope) (*FeedRequest, error) {
	q := &FeedRequest{request{server: s, envelope: e}}
	return q, s.service.Begin(ctx, &q.call, &q.envelope)
}

func (q *FeedRequest) Recheck(ctx context.Context) error { return q.again(ctx) }

// FirstBeat returns the heartbeat of a feed that resumes from a token.
func (q *FeedRequest) FirstBeat(ctx context.Context, token string) (string, error) {
	feed, err := q.server.service.Changes(ctx, &q.call, "", token)
	if err != nil {
		return "", err
	}
	return string(q.appendBeat(ctx, nil, feed)), nil
}

// AdviceForALostReply is what a client hears when the machine that ran its request is lost.
func AdviceForALostReply(hr *http.Request) (repeatable bool, advice string) {
	o := opaque{hr: hr}
	o.describe()
	return o.trip.Operation.RetryAdvice(o.trip.Keyed, o.trip.InTransaction)
}

func ParseBlobForm(contentType string, body []byte) (meta, mediaType, content string, err error) {
	form, err := parseBlobForm(contentType, body)
	return form.meta.String(), form.mediaType, string(form.content), err
}

// Recorder is the writer of the replies that a gateway keeps, which can be broken off.
type Recorder = recorder

func NewRecorder() *Recorder     { return &recorder{header: http.Header{}, limit: 1 << 10} }
func (r *recorder) Broken() bool { return r.broken.Load() }
func (r *recorder) Status() int  { return r.status }
func (r *recorder) Text() string { return string(r.body) }
