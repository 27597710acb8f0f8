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

// Write implements io.Writer. The time spent waiting for the client is not charged as work.
func (s *meteredWriter) Write(b []byte) (int, error) {
	began := s.call.BeginSend(len(b))
	n, err := s.ResponseWriter.Write(b)
	s.call.EndSend(s.ctx, n, began)
	return n, err
}

// Unwrap is for http.ResponseController.
func (s *meteredWriter) Unwrap() http.ResponseWriter { return s.ResponseWriter }
