package http

import (
	"context"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
)

// meteredWriter charges the bytes of a reply to the caller's tenant.
type meteredWriter struct {
	http.ResponseWriter
	ctx  context.Context
	call *api.Call
}

// Write implements io.Writer.
func (s *meteredWriter) Write(b []byte) (int, error) {
	done := s.call.Sending(len(b))
	n, err := s.ResponseWriter.Write(b)
	s.call.Sent(s.ctx, n, done)
	return n, err
}

// Unwrap is for http.ResponseController.
func (s *meteredWriter) Unwrap() http.ResponseWriter { return s.ResponseWriter }
