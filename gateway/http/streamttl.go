package http

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) getStreamsTTL() error {
	kind, err := q.streamKind()
	if err != nil {
		return err
	}
	ttl, err := api.StreamsOf(q.server.service).TTL(q.ctx, &q.call, kind)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Int(int64(ttl.Seconds())))
}

// setStreamsTTL answers POST /streams/ttl/SECONDS.
func (q *request) setStreamsTTL() error {
	kind, err := q.streamKind()
	if err != nil {
		return err
	}
	seconds, err := strconv.ParseInt(q.path.at(2), 10, 64)
	if err != nil {
		return api.Fail(api.BadParameter, "the TTL is %s, want a number of seconds", quote(q.path.at(2)))
	}
	kept, err := api.StreamsOf(q.server.service).SetTTL(q.ctx, &q.call, kind, seconds)
	if err != nil {
		return err
	}
	var warnings []string
	if len(kept) > 0 {
		warnings = []string{"the server fills these streams, so they keep their retention: " + strings.Join(kept, ", ")}
	}
	return q.ok(http.StatusOK, append(warningsMember(warnings), str("result", "OK"))...)
}
