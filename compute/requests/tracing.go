package requests

import (
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/internal/tracing"
)

// startFetchSpan starts the span of one request of a fetch, and passes it on unless the request has a traceparent of its own. It names the
// receiver by the matching entry of hosts, because the function may have put data or a secret where that has a wildcard.
func startFetchSpan(q *http.Request, f *Fetch, hosts []string) *tracing.Span {
	span := tracing.FromContext(q.Context()).Child(tracing.Client, q.Method, "")
	if span == nil {
		return nil
	}
	if q.Header[tracing.Header] == nil {
		q.Header.Set(tracing.Header, span.Context().Traceparent())
	}
	span.SetString("http.request.method", q.Method)
	for i, granted := range hosts {
		if HostGranted(f.Host(), hosts[i:i+1]) {
			span.SetString("selvedge.receiver", q.URL.Scheme+"://"+granted)
			break
		}
	}
	return span
}

func endFetchSpan(span *tracing.Span, response *http.Response, err error) {
	if err != nil {
		span.End("no-answer")
		return
	}
	span.SetInt("http.response.status_code", response.StatusCode)
	if response.StatusCode >= 400 {
		span.End(strconv.Itoa(response.StatusCode))
	} else {
		span.End("")
	}
}
