package reply

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A user's JavaScript function can answer an unauthenticated HTTP request with a Response of the Fetch API. It shares the server's origin
// with other pages, such as the admin console, so its headers are filtered before they enter the HTTP response (PublicResponse).

// responseHeaders are the headers that a JavaScript Response may set in addition to publicHeaders. Each affects only its own response.
var responseHeaders = []string{"accept-ranges", "access-control-allow-credentials", "access-control-allow-headers", "access-control-allow-methods",
	"access-control-max-age", "age", "allow", "content-location", "content-range", "content-security-policy", "content-security-policy-report-only",
	"cross-origin-embedder-policy", "cross-origin-resource-policy", "permissions-policy", "pragma", "ratelimit", "ratelimit-limit", "ratelimit-policy",
	"ratelimit-remaining", "ratelimit-reset", "referrer-policy", "server-timing", "timing-allow-origin"}

// serverHeaders are removed from a Response, as a reverse proxy would do. They describe the connection or the whole server, and common middleware sets
// them. Browsers refuse to show a sandboxed page that has an opener policy.
var serverHeaders = []string{"alt-svc", "connection", "content-length", "cross-origin-opener-policy", "date", "keep-alive", "nel", "origin-agent-cluster",
	"report-to", "server", "strict-transport-security", "transfer-encoding"}

// bearerChallenge matches a single challenge for a token. With another scheme, browsers would ask for a password in the name of this server.
var bearerChallenge = regexp.MustCompile(`^Bearer( \w+="[^"\\]*"(, ?\w+="[^"\\]*")*)?$`)

// readResponse adds the headers and the body of a Response, in the form that handler.js of package quickjs gives them.
func (r *PublicResponse) readResponse(response value.Value) (problem string) {
	headers, _ := response.Get("headers")
	body, _ := response.Get("body")
	var err error
	if r.Body, err = base64.StdEncoding.DecodeString(body.Str()); err != nil || headers.Kind() != value.KindArray {
		return unknownMember("response")
	}
	for _, item := range headers.Items() {
		pair := item.Items()
		if len(pair) != 2 {
			return unknownMember("response")
		}
		name := strings.ToLower(pair[0].Str())
		if slices.Contains(serverHeaders, name) {
			continue
		}
		allowed := slices.Contains(responseHeaders, name) || name == "www-authenticate" && bearerChallenge.MatchString(pair[1].Str())
		if problem := r.addHeader(value.Member{Name: name, Value: pair[1]}, allowed); problem != "" {
			return problem
		}
	}
	return ""
}
